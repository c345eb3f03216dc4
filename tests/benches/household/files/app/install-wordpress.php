<?php
// Creates the tables of WordPress, unless they exist.
const WP_INSTALLING = true;
// This replaces the function that would send a mail.
function wp_new_blog_notification() {}
require '/usr/share/wordpress/wp-load.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
is_blog_installed() || wp_install('Household', 'owner', 'owner@example.org', false);
echo 'installed';
