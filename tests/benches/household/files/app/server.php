<?php
// A web app that keeps its store open. It answers /write?ID, /read, /list, /eat?RESOURCE=SECONDS and /eating.
require "/app/$argv[1].php";
pcntl_async_signals(true);
pcntl_signal(SIGTERM, fn() => exit());
// A failed write to a file is only a notice in PHP.
set_error_handler(fn($level, $text) => throw new ErrorException($text));
// This stands for the heap of a larger program.
$heap = str_repeat('x', getenv('HEAP_MB') << 20);
$listener = stream_socket_server('tcp://0.0.0.0:80');

function answer(Store $store, string $request): string {
    static $eater;
    preg_match('~^GET /(\w+)\??([a-z]*)=?(\d*) ~', $request, $parts);
    [, $verb, $resource, $number] = $parts;
    switch ($verb) {
        case 'write': $store->write($number); return 'stored';
        case 'read': $store->read(); return 'read';
        case 'list': return implode("\n", [...$store->ids(), 'end']);
        case 'eat': $eater = proc_open("eat $resource $number >/dev/null 2>&1", [], $pipes); return 'yes';
        case 'eating': return $eater && proc_get_status($eater)['running'] ? 'yes' : 'no';
    }
}

while (true) {
    try {
        $client = stream_socket_accept($listener, -1);
        if ($request = stream_get_line($client, 4096, "\r\n\r\n")) {
            $store ??= new Store((int) getenv('DATA_MB'));
            fwrite($client, "HTTP/1.0 200 OK\r\n\r\n" . answer($store, $request));
        }
        // A child process may have the socket, too.
        stream_socket_shutdown($client, STREAM_SHUT_WR);
    } catch (Throwable $error) {
        error_log($error->getMessage());
        $store = null;
    }
    $client = null;
}
