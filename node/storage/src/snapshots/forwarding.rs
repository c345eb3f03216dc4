//! Carries the connections of restic from a port of the loopback interface to a repository on another node.

use std::{net::SocketAddr, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use shoal_api_types::repository::Folder;
use shoal_membership::NodeId;
use shoal_scheduler::volume::CopyFailure;
use tokio::{
    io::{copy_bidirectional, join},
    net::{TcpListener, TcpStream},
    time::sleep,
};

use crate::{
    machine::Machine,
    wire::{Call, Request},
};

const CONNECTIONS_MAX: usize = 12;

/// Whether a connection comes from a process of this user. Other users could keep all connections busy.
fn is_own_user(connection: &TcpStream) -> bool {
    let (Ok(SocketAddr::V4(from)), Ok(SocketAddr::V4(to))) =
        (connection.peer_addr(), connection.local_addr())
    else {
        return false;
    };
    let [from, to] = [from, to].map(|end| {
        format!(
            "{:08X}:{:04X}",
            u32::from_ne_bytes(end.ip().octets()),
            end.port()
        )
    });
    let user = nix::unistd::geteuid().to_string();
    let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap_or_default();
    sockets.lines().any(|line| {
        // The fields begin with a number, the two addresses and the state. The eighth is the user.
        let fields: Vec<&str> = line.split_whitespace().collect();
        matches!(fields[..], [_, local, remote, "01", _, _, _, owner, ..] if local == from && remote == to && owner == user)
    })
}

/// Carries restic's connections to a node. Returns when the node can't be reached. `rate`: its limit for each connection.
pub(super) async fn forward(
    machine: &Machine,
    listener: &TcpListener,
    to: NodeId,
    folder: &Folder,
    authorization: &str,
    rate: Option<u64>,
) -> CopyFailure {
    let carry = async |mut connection: TcpStream| {
        let request = Request::Rest {
            folder: folder.clone(),
            authorization: authorization.to_owned(),
            rate,
        };
        let mut call = Call::open(machine, to, &request).await?;
        call.answer::<()>().await?;
        let _ = connection.set_nodelay(true);
        // restic opens another connection if this one breaks.
        let _ = copy_bidirectional(&mut connection, &mut join(call.recv, call.send)).await;
        Ok(())
    };
    let mut carried = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if carried.len() < CONNECTIONS_MAX => match accepted {
                Ok((connection, _)) => carried.extend(is_own_user(&connection).then(|| carry(connection))),
                Err(_) => sleep(Duration::from_millis(100)).await,
            },
            Some(ended) = carried.next() => if let Err(failure) = ended { return failure },
        }
    }
}
