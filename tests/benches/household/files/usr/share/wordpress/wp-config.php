<?php
// The settings of WordPress. It sends no requests of its own.
const DB_HOST = 'db', DB_NAME = 'blog', DB_USER = 'blog', DB_PASSWORD = 'blog';
const WP_SITEURL = 'http://web', DISABLE_WP_CRON = true, WP_HTTP_BLOCK_EXTERNAL = true;
$table_prefix = 'wp_';
$wp_filter['pre_http_request'][10][] = ['function' => fn() => new WP_Error('offline'), 'accepted_args' => 0];
require_once ABSPATH . 'wp-settings.php';
