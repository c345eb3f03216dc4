//! Copies bytes between two connections, in both directions, until both directions have ended.
//!
//! If one direction ends, the other one continues. If one side is cut off, or this process dies, the other side sees a
//! reset. So nobody takes a truncated answer for a complete one. The bytes that a side has sent before its reset are
//! delivered first. A slow reader slows its writer down.

mod async_io;
pub(crate) mod backlog;
mod count;
mod direction;
mod node_stream;
mod used;

use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::{
    net::{TcpListener, TcpStream},
    time::timeout,
};

use self::direction::{Delay, End, Ends, Sink, Source, carry};
pub(crate) use self::{count::Count, node_stream::NodeStream, used::Used};

/// After one side was cut off, the other side has this long to take the bytes that are left.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(30);

/// TCP keepalive. The kernel sends the first probe to a client after this silence, and then one every
/// [`KEEP_ALIVE_AGAIN`]. It ends the connection after several unanswered probes (9 by default).
const KEEP_ALIVE: Duration = Duration::from_secs(60);
const KEEP_ALIVE_AGAIN: Duration = Duration::from_secs(10);

/// A TCP connection. If it is dropped before both directions have ended, the other side sees a reset.
pub(crate) struct TcpConnection(TcpStream, Delay);

/// Sets the options that [`TcpConnection::accepted`] expects. On Linux, a connection inherits them from its listener.
pub(crate) fn prepare(listener: &TcpListener) {
    let keep_alive = TcpKeepalive::new()
        .with_time(KEEP_ALIVE)
        .with_interval(KEEP_ALIVE_AGAIN);
    let socket = SockRef::from(listener);
    // Errors don't matter much: connections are then slower, dead clients stay longer, and a
    // connection that is cut off may end without a reset.
    let _ = socket.set_tcp_nodelay(true);
    let _ = socket.set_tcp_keepalive(&keep_alive);
    let _ = socket.set_linger(Some(Duration::ZERO));
}

impl TcpConnection {
    /// A connection from a listener to which [`prepare`] was applied.
    pub(crate) fn accepted(stream: TcpStream) -> Self {
        Self(stream, Delay::Never)
    }

    /// A connection to a task of this node. It needs no keepalive, because the kernel knows when a local task is gone.
    pub(crate) fn dialled(stream: TcpStream) -> Self {
        let _ = stream.set_zero_linger();
        Self(stream, Delay::NothingWritten)
    }

    fn halves(&mut self) -> (Source<'_>, Sink<'_>) {
        let (read, write) = self.0.split();
        (Source::Local(read), Sink::Local(write, self.1))
    }

    fn finish(&self) {
        // A normal close: the kernel still sends what is left.
        let _ = SockRef::from(&self.0).set_linger(None);
    }
}

impl NodeStream {
    fn halves(&mut self) -> (Source<'_>, Sink<'_>) {
        (
            Source::Remote(&mut self.reader),
            Sink::Remote(&mut self.writer),
        )
    }

    /// If the last frame was written, QUIC still delivers what is left. Otherwise the other node sees a reset.
    fn close(mut self) {
        self.has_ended = self.writer.is_finished;
    }
}

/// A connection to a task.
pub(crate) enum TaskConnection {
    /// The task runs on this node.
    Local(TcpConnection),
    /// Another node connects to the task.
    Remote(NodeStream),
}

/// Copies a client's connection to a task and back. The task gets `first` before the client's own bytes. `counts`
/// counts the bytes to the task and those from it. Returns whether both directions ended normally.
pub(crate) async fn to_task(
    mut client: TcpConnection,
    task: TaskConnection,
    first: &[u8],
    counts: (&Count, &Count),
    used: &Used,
) -> bool {
    let has_ended = match task {
        TaskConnection::Local(mut task) => {
            let has_ended = both(client.halves(), task.halves(), first, counts, used).await;
            if has_ended {
                task.finish();
            }
            has_ended
        }
        TaskConnection::Remote(mut task) => {
            let has_ended = both(client.halves(), task.halves(), first, counts, used).await;
            task.close();
            has_ended
        }
    };
    if has_ended {
        client.finish();
    }
    has_ended
}

/// Copies a connection from another node to a task of this node and back. Returns whether both directions ended
/// normally.
pub(crate) async fn from_node(
    mut client: NodeStream,
    mut task: TcpConnection,
    used: &Used,
) -> bool {
    let uncounted = (&Count::default(), &Count::default());
    let has_ended = both(client.halves(), task.halves(), &[], uncounted, used).await;
    client.close();
    if has_ended {
        task.finish();
    }
    has_ended
}

/// Copies a connection between two other nodes. Returns whether both directions ended normally.
pub(crate) async fn between(mut client: NodeStream, mut task: NodeStream, used: &Used) -> bool {
    let uncounted = (&Count::default(), &Count::default());
    let has_ended = both(client.halves(), task.halves(), &[], uncounted, used).await;
    client.close();
    task.close();
    has_ended
}

/// Copies both directions, and returns whether both ended normally. The task gets `first` before the client's own
/// bytes. A task may answer before it has read the whole request. Its answer is delivered anyway.
async fn both(
    mut client: (Source<'_>, Sink<'_>),
    mut task: (Source<'_>, Sink<'_>),
    first: &[u8],
    (to_task, from_task): (&Count, &Count),
    used: &Used,
) -> bool {
    let ends = Ends::default();
    let survivor = {
        let request = carry(client.0, &mut task.1, first, (to_task, used), &ends);
        let answer = carry(task.0, &mut client.1, &[], (from_task, used), &ends);
        tokio::pin!(request, answer);
        let (mut is_asked, mut is_answered) = (false, false);
        loop {
            tokio::select! {
                end = &mut request, if !is_asked => match end {
                    End::Whole | End::Unwanted => is_asked = true,
                    End::SourceCut => break Side::Task,
                },
                end = &mut answer, if !is_answered => match end {
                    End::Whole => is_answered = true,
                    End::SourceCut => break Side::Client,
                    End::Unwanted => {
                        // The client is gone, but some of its bytes may still wait to be read.
                        if !is_asked && Box::pin(timeout(DRAIN_TIME_MAX, &mut request)).await.is_err() {
                            return false;
                        }
                        break Side::Task;
                    }
                },
                else => return true,
            }
        }
    };
    let mut sink = match survivor {
        Side::Client => client.1,
        Side::Task => task.1,
    };
    // After an error or the timeout, the survivor gets the reset without the rest.
    let _ = Box::pin(timeout(DRAIN_TIME_MAX, sink.drain())).await;
    false
}

enum Side {
    Client,
    Task,
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// Two ends of a connection.
    async fn pair() -> (TcpStream, TcpConnection) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        prepare(&listener);
        let one = TcpStream::connect(listener.local_addr().unwrap()).await;
        let other = listener.accept().await.unwrap().0;
        let has = SockRef::from(&other);
        assert!(has.tcp_nodelay().unwrap() && has.keepalive().unwrap());
        assert_eq!(has.linger().unwrap(), Some(Duration::ZERO));
        (one.unwrap(), TcpConnection::accepted(other))
    }

    /// A client and a task with a connection between them: their own ends, and whether the connection ended normally.
    async fn joined() -> (TcpStream, TcpStream, tokio::task::JoinHandle<bool>) {
        let (client, mut client_side) = pair().await;
        let (task, mut task_side) = pair().await;
        let carried = tokio::spawn(async move {
            let counts = (&Count::default(), &Count::default());
            let (client_halves, task_halves) = (client_side.halves(), task_side.halves());
            let has_ended = both(client_halves, task_halves, b"first ", counts, &Used::now()).await;
            if has_ended {
                client_side.finish();
                task_side.finish();
            }
            has_ended
        });
        (client, task, carried)
    }

    #[tokio::test]
    async fn one_direction_continues_after_the_other_has_ended() {
        let (mut client, mut task, carried) = joined().await;
        client.write_all(b"question").await.unwrap();
        client.shutdown().await.unwrap();
        let mut question = String::new();
        task.read_to_string(&mut question).await.unwrap();
        assert_eq!(question, "first question");
        task.write_all(b"answer").await.unwrap();
        drop(task);
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert_eq!(answer, "answer");
        assert!(carried.await.unwrap());
    }

    #[tokio::test]
    async fn an_answer_arrives_even_if_the_task_does_not_read_the_request() {
        let (mut client, mut task, carried) = joined().await;
        task.write_all(b"no").await.unwrap();
        drop(task);
        // More than all buffers hold. The task reads none of it.
        let unread = vec![0; 32 << 20];
        let asking = client.write_all(&unread);
        assert!(
            tokio::time::timeout(Duration::from_secs(5), asking)
                .await
                .is_ok()
        );
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert_eq!(answer, "no");
        drop(client);
        assert!(carried.await.unwrap());
    }

    #[tokio::test]
    async fn a_connection_whose_client_is_gone_is_cut_off() {
        let (client, mut task, carried) = joined().await;
        drop(client);
        // The task sends until its connection is closed.
        while task.write_all(&[0; 64]).await.is_ok() {}
        assert!(!carried.await.unwrap());
    }

    #[tokio::test]
    async fn a_slow_task_gets_all_bytes_from_before_the_reset_of_its_client() {
        let (mut client, mut task, carried) = joined().await;
        // More than the task's kernel takes while the task does not read.
        let message = vec![7; 400 << 10];
        client.write_all(&message).await.unwrap();
        Sink::Local(client.split().1, Delay::Never)
            .drain()
            .await
            .unwrap();
        client.set_zero_linger().unwrap();
        drop(client);
        task.write_all(b"greeting").await.unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
        let mut read = Vec::new();
        let end = task.read_to_end(&mut read).await.unwrap_err();
        assert_eq!(read.len(), "first ".len() + message.len());
        assert_eq!(end.kind(), std::io::ErrorKind::ConnectionReset);
        assert!(!carried.await.unwrap());
    }
}
