<?php
// A store that appends lines to a log, and never flushes them.
class Store {
    function write(int $id) { file_put_contents('/data/log', "\n$id", FILE_APPEND); }
    function read() { scandir('/data'); }
    function ids() { return file_exists('/data/log') ? file('/data/log', FILE_IGNORE_NEW_LINES) : []; }
}
