<?php
// A store of photos with an index in PostgreSQL. A write adds a file and its row, and updates rows all over a table.
class Store {
    private PDO $db;
    private int $rows;

    // A third of the size is the table, and the rest are photos of 2 MB.
    function __construct(int $megabytes) {
        $this->db = new PDO('pgsql:host=db;user=postgres', options: [PDO::ATTR_TIMEOUT => 2]);
        $this->rows = intdiv($megabytes, 3) * 1000;
        if ($this->db->query("select to_regclass('uploads')")->fetchColumn()) return;
        for ($n = 0; $n < $megabytes / 3; $n++) $this->save("old-$n", 2_000_000);
        $this->db->exec("
            create table faces as select id, 0 as views, repeat(md5(id::text), 29) from generate_series(1, $this->rows) id;
            alter table faces add primary key (id);
            create table uploads (id int primary key)");
    }

    function write(int $id) {
        $this->save($id, 20_000);
        $some = implode(',', array_map(fn() => rand(1, $this->rows), range(1, 20)));
        $this->db->exec("update faces set views = views + 1 where id in ($some); insert into uploads values ($id)");
    }

    function read() { $this->db->query('select max(id) from uploads'); }

    function ids() {
        return array_intersect($this->db->query('select id from uploads')->fetchAll(PDO::FETCH_COLUMN), scandir('/photos'));
    }

    private function save(string $name, int $bytes) {
        $file = fopen("/photos/$name", 'w');
        fwrite($file, random_bytes($bytes));
        fsync($file) || throw new Exception("can't flush the photo $name");
    }
}
