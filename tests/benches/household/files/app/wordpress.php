<?php
// Answers the requests of server.php with WordPress. A write is a comment.
$request = strtok($_SERVER['REQUEST_URI'], '?');
define('SHORTINIT', $request != '/write');
require '/usr/share/wordpress/wp-load.php';
$answer = match ($request) {
    '/write' => wp_insert_comment(['comment_post_ID' => 1, 'comment_content' => $_SERVER['QUERY_STRING']]) ? 'stored' : '',
    '/read' => $wpdb->get_var("select ID from $wpdb->posts limit 1") ? 'read' : '',
    '/list' => implode("\n", [...$wpdb->get_col("select comment_content from $wpdb->comments"), 'end']),
};
echo $wpdb->last_error ?: $answer;
