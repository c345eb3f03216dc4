//! Carries the bytes between the helpers of two machines, over the cluster's connections.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use shoal_membership::NodeId;
use shoal_mirror::Place;
use shoal_net::{RecvStream, SendStream};
use shoal_scheduler::volume::CopyFailure;
use tokio::{
    io::{AsyncReadExt, BufReader, copy_buf},
    net::{UnixListener, UnixStream},
    time::{sleep, timeout},
};

use super::Mirror;
use crate::{
    locked,
    machine::Machine,
    snapshots::Snapshots,
    wire::{self, Call, Request},
};

const BUFFER_BYTES: usize = 64 << 10;
const OPEN_TIME_MAX: Duration = Duration::from_secs(5);

/// Connects this machine's primary to the replicas that it names.
pub(super) async fn run(machine: &Arc<Machine>, mirror: &Mirror) {
    let listener = mirror.place.listen(Place::AGENT).and_then(|socket| {
        socket
            .set_nonblocking(true)
            .and(UnixListener::from_std(socket))
    });
    let listener = match listener {
        Ok(listener) => listener,
        Err(error) => {
            return tracing::error!(app = %mirror.name, %error, "this node can't send writes to replicas: it can't listen on its socket for them");
        }
    };
    loop {
        let Ok((helper, _)) = listener.accept().await else {
            sleep(Duration::from_secs(1)).await;
            continue;
        };
        tokio::spawn(machine.stop.clone().run_until_cancelled_owned(forward(
            machine.clone(),
            mirror.name.clone(),
            helper,
        )));
    }
}

/// If this fails, the helper connects again.
async fn forward(machine: Arc<Machine>, image: String, mut helper: UnixStream) -> Option<()> {
    let opening = async {
        let mut node = [0; 16];
        helper.read_exact(&mut node).await.ok()?;
        let mut call = Call::open(
            &machine,
            NodeId::from_bytes(node),
            &Request::Mirror { image },
        )
        .await
        .ok()?;
        call.answer::<()>().await.ok().map(|()| call)
    };
    let mut call = timeout(OPEN_TIME_MAX, opening).await.ok()??;
    carry(helper, &mut call.send, &mut call.recv).await;
    Some(())
}

/// Connects the primary of another node to this machine's helper.
pub(crate) async fn serve(
    snapshots: &Arc<Snapshots>,
    image: &str,
    send: &mut SendStream,
    recv: &mut RecvStream,
) {
    let is_wanted = snapshots
        .machine
        .view
        .borrow()
        .services
        .values()
        .any(|one| one.spec.mirror() == Some(image));
    let mirror = if is_wanted {
        super::open(snapshots, image)
    } else {
        snapshots.mirrors.mirror(image)
    };
    let helper = mirror.and_then(|mirror| {
        locked(&mirror.work).called_at = is_wanted.then(Instant::now);
        let socket = mirror.place.connect(Place::REPLICA).ok()?;
        socket
            .set_nonblocking(true)
            .and(UnixStream::from_std(socket))
            .ok()
    });
    wire::answer(
        send,
        &helper
            .as_ref()
            .map(drop)
            .ok_or_else(|| CopyFailure::interruption("the helper does not run yet".to_owned())),
    )
    .await;
    if let Some(helper) = helper {
        carry(helper, send, recv).await;
    }
}

/// Ends with either direction, but lets the other one deliver a refusal.
async fn carry(mut helper: UnixStream, send: &mut SendStream, recv: &mut RecvStream) {
    const LAST_WORDS: Duration = Duration::from_millis(100);
    let (from_helper, mut to_helper) = helper.split();
    let (mut from_helper, mut recv) = (
        BufReader::with_capacity(BUFFER_BYTES, from_helper),
        BufReader::with_capacity(BUFFER_BYTES, recv),
    );
    let (mut out, mut back) = (
        std::pin::pin!(copy_buf(&mut from_helper, send)),
        std::pin::pin!(copy_buf(&mut recv, &mut to_helper)),
    );
    tokio::select! {
        _ = &mut out => drop(timeout(LAST_WORDS, back).await),
        _ = &mut back => drop(timeout(LAST_WORDS, out).await),
    }
}
