//! What Shoal needs from the machine: clocks, random bytes, addresses, files, systemd and HTTP.

pub mod addresses;
pub mod architecture;
pub mod boot_time;
pub mod descriptors;
pub mod disk_error;
pub mod entropy;
#[cfg(target_os = "linux")]
#[doc(hidden)]
pub mod file_system;
#[cfg(target_os = "linux")]
pub mod flush;
#[cfg(target_os = "linux")]
pub mod hidden_token;
#[cfg(target_os = "linux")]
pub mod http_client;
pub mod http_server;
#[cfg(target_os = "linux")]
pub mod in_use;
pub mod last_words;
#[cfg(target_os = "linux")]
pub mod mount_table;
pub mod own_binary;
#[cfg(target_os = "linux")]
pub mod priority;
pub mod replace;
#[cfg(target_os = "linux")]
pub mod resolvers;
#[cfg(target_os = "linux")]
#[doc(hidden)]
pub mod shares;
#[cfg(target_os = "linux")]
pub mod systemd;
pub mod wall_time;
