<?php
// A store that appends to a value in Redis. A new database first gets other values of the given size.
class Store {
    private $db;

    function __construct(int $megabytes) {
        $this->db = stream_socket_client('tcp://db:6379');
        stream_set_timeout($this->db, 30);
        if ($this->ask('EXISTS writes')) return;
        for ($n = 0; $n < $megabytes * 20; $n++) $this->ask("SET old-$n " . bin2hex(random_bytes(25_000)));
        $this->write(0);
    }

    function write(int $id) { $this->ask("APPEND writes $id,"); }
    function read() { $this->ask('STRLEN writes'); }
    function ids() { return $this->ask('GET writes') < 0 ? [] : explode(',', fgets($this->db)); }

    private function ask(string $command): int {
        fwrite($this->db, "$command\r\n");
        $line = fgets($this->db) ?: '-Redis does not answer';
        return $line[0] == '-' ? throw new Exception($line) : (int) substr($line, 1);
    }
}
