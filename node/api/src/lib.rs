//! The HTTP API on a unix socket: Docker's Engine API, of which Shoal implements the Swarm part.
//!
//! Requests about the cluster are answered from the node's own [`ClusterView`](shoal_scheduler::view::ClusterView).
//! Orders that change the cluster go over a channel to the agent. Requests about containers, images and volumes
//! go to the local engine, or to the API of the node that has the container. This crate decides nothing about the
//! cluster, and starts no tasks.
//!
//! JSON, statuses and messages are as recorded from dockerd 20.10 with the docker client 28.2. Paths begin with a
//! version from `/v1.24` to `/v1.51`, or have none. Requests that Docker's API lacks are below `/shoal/v1`.

mod apps;
mod backend;
mod cluster;
mod compat;
mod containers;
mod files;
mod http;
mod logs;
pub mod monitor;
mod networks;
mod page;
mod people;
mod people_routes;
mod router;
mod server;
mod services;
mod tasks;
mod volumes;
mod watching;

#[cfg(test)]
mod tests;

pub use people::Entrance;
pub use watching::recipients::notify;

pub use self::{
    backend::{
        handle::{
            AgentHandle, AgentInfo, Answer, EnterRequest, Handle, LeaveRequest, NewLink, NodeState,
            OrderRequest, Question, ServiceChange,
        },
        history::History,
        log_source::{LogEvent, LogSource, LogTarget, TaskLogLine},
        other_nodes::{Connection, OtherNodes},
        reach::Reach,
        requests::AgentRequest,
        standing_token::StandingToken,
    },
    cluster::init_join::{begin_as, join_as_started},
    http::{date::rfc3339, version::ApiVersion},
    server::{
        entrances::{router, router_at},
        logins::serve_logins,
        mounted::serve_containers,
        serve::{Server, serve_stream},
        socket::{Socket, SocketError, bind},
    },
};
#[allow(deprecated, reason = "released paths")]
pub use crate::compat::{Identity, LogQuery, LogStream};
