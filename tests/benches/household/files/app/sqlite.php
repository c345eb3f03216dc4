<?php
// A store that commits rows to an SQLite file. A new file first gets a history of the given size.
class Store {
    private PDO $db;

    function __construct(int $megabytes) {
        $this->db = new PDO('sqlite:/data/app.db');
        $this->db->exec("
            create table if not exists history as
                with recursive n(i) as (select 1 union all select i + 1 from n limit $megabytes * 977)
                select hex(randomblob(500)) as text from n;
            create table if not exists writes (id integer primary key)");
    }

    function write(int $id) { $this->db->exec("insert into writes values ($id)"); }
    function read() { $this->db->query('select max(id) from writes')->fetchAll(); }
    function ids() { return $this->db->query('select id from writes')->fetchAll(PDO::FETCH_COLUMN); }
}
