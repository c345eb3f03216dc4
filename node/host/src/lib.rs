//! What Shoal needs from the machine: clocks, random bytes, addresses, files, systemd and HTTP.

pub mod addresses;
pub mod architecture;
pub mod boot_time;
pub mod descriptors;
pub mod disk_error;
pub mod entropy;
pub mod flush;
pub mod hidden_token;
pub mod http_client;
pub mod http_server;
pub mod in_use;
pub mod last_words;
pub mod mount_table;
pub mod own_binary;
pub mod priority;
pub mod replace;
pub mod resolvers;
pub mod systemd;
pub mod wall_time;
