//! Joins QUIC's transmissions into larger ones.
//!
//! quinn passes ten datagrams to the kernel at a time, but the kernel takes 64 KiB. Routes, firewalls and the receiver's wake-up
//! cost the same for either.

use std::{
    cell::RefCell,
    io::{self, IoSliceMut},
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use quinn::{
    AsyncUdpSocket, UdpPoller,
    udp::{RecvMeta, Transmit},
};

/// The largest UDP payload for IPv4 and IPv6.
const BYTES_MAX: usize = 65_000;

/// What the present poll of this thread has sent.
#[derive(Default)]
struct Batch {
    /// Where the bytes go. Its contents are empty.
    envelope: Option<(Arc<dyn AsyncUdpSocket>, Transmit<'static>)>,
    bytes: Vec<u8>,
}

thread_local! {
    static BATCH: RefCell<Batch> = RefCell::default();
}

impl Batch {
    fn takes(&self, next: &Transmit<'_>) -> bool {
        self.envelope.as_ref().is_some_and(|(socket, first)| {
            let (size, total) = (
                first.segment_size.unwrap_or(1),
                self.bytes.len() + next.contents.len(),
            );
            // Only the last datagram may be shorter than the others.
            (first.destination, first.ecn, first.src_ip)
                == (next.destination, next.ecn, next.src_ip)
                && next
                    .segment_size
                    .map_or(next.contents.len() <= size, |other| other == size)
                && self.bytes.len().is_multiple_of(size)
                && total <= BYTES_MAX.min(size * socket.max_transmit_segments())
        })
    }

    fn flush(&mut self) {
        if let Some((socket, envelope)) = self.envelope.take() {
            // If the socket's buffer is full, the datagrams are lost, as in any other full queue. QUIC then waits for room.
            let _ = socket.try_send(&Transmit {
                contents: &self.bytes,
                ..envelope
            });
            self.bytes.clear();
        }
    }
}

/// Sends what this thread has held back. Call this after each poll of a QUIC task.
pub(super) fn flush() {
    BATCH.with_borrow_mut(Batch::flush);
}

/// Holds transmissions of several datagrams back until [`flush`].
#[derive(Debug)]
pub(super) struct BatchingSocket(pub(super) Arc<dyn AsyncUdpSocket>);

impl AsyncUdpSocket for BatchingSocket {
    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        BATCH.with_borrow_mut(|batch| {
            if !batch.takes(transmit) {
                batch.flush();
                if transmit.segment_size.is_none() || transmit.contents.len() > BYTES_MAX / 2 {
                    return self.0.try_send(transmit);
                }
                batch.envelope = Some((
                    self.0.clone(),
                    Transmit {
                        contents: &[],
                        ..*transmit
                    },
                ));
            }
            batch.bytes.extend_from_slice(transmit.contents);
            Ok(())
        })
    }

    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        self.0.clone().create_io_poller()
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        self.0.poll_recv(context, buffers, meta)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.0.max_transmit_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.0.max_receive_segments()
    }

    fn may_fragment(&self) -> bool {
        self.0.may_fragment()
    }
}

#[cfg(test)]
mod tests {
    use quinn::{Runtime, TokioRuntime};

    use super::*;

    #[tokio::test]
    async fn datagrams_keep_their_sizes_their_order_and_their_destinations() {
        let [own, receivers @ ..] =
            [(); 3].map(|()| std::net::UdpSocket::bind("127.0.0.1:0").unwrap());
        let socket = Arc::new(BatchingSocket(TokioRuntime.wrap_udp_socket(own).unwrap()));
        let mut poller = socket.clone().create_io_poller();
        std::future::poll_fn(|context| poller.as_mut().poll_writable(context))
            .await
            .unwrap();
        let sent = [
            (0, 200, 100),
            (0, 250, 100),
            (0, 200, 100),
            (1, 200, 100),
            (1, 100, 50),
            (1, 60, 60),
            (1, 100, 50),
            (1, 20, 20),
        ];
        let bytes = Vec::from_iter(0..=u8::MAX);
        for (to, length, size) in sent {
            let destination = receivers[to].local_addr().unwrap();
            let transmit = Transmit {
                destination,
                ecn: None,
                contents: &bytes[..length],
                segment_size: (size < length).then_some(size),
                src_ip: None,
            };
            socket.try_send(&transmit).unwrap();
        }
        flush();
        for (to, length, size) in sent {
            receivers[to]
                .set_read_timeout(Some(std::time::Duration::from_secs(10)))
                .unwrap();
            for datagram in bytes[..length].chunks(size) {
                let mut got = [0; 999];
                let length = receivers[to].recv(&mut got).unwrap();
                assert_eq!(&got[..length], datagram);
            }
        }
    }
}
