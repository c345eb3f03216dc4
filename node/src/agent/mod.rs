//! The agent: the daemon of one node.
//!
//! One Tokio task owns the [`Peer`](shoal_scheduler::peer::Peer) and passes all inputs to it. Everything slow (disk,
//! network, runtimes, planning) runs outside that task, and its results come back as inputs. No lock is held across an
//! await, and nothing here decides anything about the cluster.

mod alarm;
mod assembling;
mod audit;
mod clock;
mod credentials;
mod devices;
mod disk;
mod draining;
mod ended;
mod enter;
mod facts;
mod forecast;
mod frontend;
mod granted;
mod join_retries;
mod join_tokens;
mod known_members;
mod left_volumes;
mod local_engine;
mod log;
mod log_wire;
mod logs;
mod network_finder;
mod one_run;
mod owner;
mod planner;
mod remote_log;
mod run;
mod saved_state;
mod shutdown;
mod signals;
mod start;
mod streams;
mod taken_port;
mod task_files;
mod task_thread;
mod tasks;
mod thread;
mod tls_api;
mod tunnels;
mod volumes;
mod voters;
mod waiting_view;
mod watching;
mod why;

pub use run::run;
