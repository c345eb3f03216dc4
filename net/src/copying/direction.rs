//! Copies one direction of a connection: from a socket or stream to another one.
//!
//! An idle connection holds no buffer. Bytes from a socket are read into a buffer that all connections of a thread
//! share, and written from there. Bytes from a stream are passed on without a copy.

use std::{
    cell::RefCell,
    future::poll_fn,
    io::{self, IoSlice},
    os::fd::AsFd,
    pin::pin,
    sync::atomic::{AtomicBool, Ordering},
    task::{Poll, ready},
};

use bytes::{Buf, Bytes, BytesMut};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use socket2::SockRef;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, Interest},
    net::tcp::{ReadHalf, WriteHalf},
};

use super::{
    Count, Used,
    node_stream::{FrameReader, FrameWriter},
};

/// The size of the read buffer for sockets, in bytes.
const BUFFER: usize = 256 << 10;
/// If the receiver can't take all bytes at once, and fewer than this are left, they are copied out of the read buffer.
/// So they don't occupy the whole buffer.
const SMALL: usize = 16 << 10;
/// The maximum number of pieces of a stream that are passed on at once. Each piece comes from one packet.
const PIECES: usize = 32;

thread_local! {
    static READ: RefCell<BytesMut> = RefCell::default();
}

/// Where bytes come from.
pub(super) enum Source<'a> {
    Local(ReadHalf<'a>),
    Remote(&'a mut FrameReader),
}

/// Where bytes go.
pub(super) enum Sink<'a> {
    Local(WriteHalf<'a>, Delay),
    Remote(&'a mut FrameWriter),
}

/// Whether the kernel may delay a small write until earlier ones have arrived (Nagle's algorithm). It never delays the
/// first write, and many connections make only one. So the system call that turns the delay off is made only before the
/// second write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Delay {
    /// Nothing was written yet.
    NothingWritten,
    /// One write was made: the kernel may delay the next one.
    WrittenOnce,
    Never,
}

/// How a direction ended.
pub(super) enum End {
    /// Completely: all bytes were passed on, and the receiver learns that no more follow.
    Whole,
    /// The source was cut off before its end.
    SourceCut,
    /// The receiver takes no more bytes.
    Unwanted,
}

/// What the two directions of a connection tell each other.
#[derive(Default)]
pub(super) struct Ends {
    /// Whether one direction has ended normally.
    has_one_ended: AtomicBool,
    /// Whether a write has found a socket reset. The kernel reports that only once: a later read finds a normal end.
    was_reset: AtomicBool,
}

/// Why copying has stopped early.
enum Broken {
    Source,
    Sink(io::Error),
}

/// Copies `first`, and then everything from `source`, to `sink`.
pub(super) async fn carry(
    mut source: Source<'_>,
    sink: &mut Sink<'_>,
    first: &[u8],
    counts: (&Count, &Used),
    ends: &Ends,
) -> End {
    let is_local = matches!(sink, Sink::Local(..));
    let copying = async {
        if !first.is_empty() {
            sink.take(Bytes::copy_from_slice(first))
                .await
                .map_err(Broken::Sink)?;
        }
        match &mut source {
            Source::Local(socket) => from_socket(socket, sink, counts).await,
            Source::Remote(stream) => from_stream(stream, sink, counts).await,
        }
    };
    match copying.await {
        Err(Broken::Source) => End::SourceCut,
        Err(Broken::Sink(error)) => {
            if is_local && error.kind() != io::ErrorKind::BrokenPipe {
                ends.was_reset.store(true, Ordering::Relaxed);
            }
            End::Unwanted
        }
        Ok(()) if ends.was_reset.load(Ordering::Relaxed) => End::SourceCut,
        // The socket is closed right after this, which tells the receiver that no more bytes follow.
        Ok(()) if ends.has_one_ended.swap(true, Ordering::Relaxed) && is_local => End::Whole,
        Ok(()) => match sink.end().await {
            Ok(()) => End::Whole,
            Err(_) => End::Unwanted,
        },
    }
}

async fn from_socket(
    socket: &mut ReadHalf<'_>,
    sink: &mut Sink<'_>,
    (count, used): (&Count, &Used),
) -> Result<(), Broken> {
    loop {
        // After a short read, tokio's own read method knows that the socket is empty, and saves a system call.
        let step = poll_fn(|context| {
            READ.with_borrow_mut(|buffer| {
                buffer.clear();
                buffer.reserve(BUFFER);
                let reads = pin!(socket.read_buf(buffer)).poll(context);
                let read = ready!(reads).map_err(|_| Broken::Source)?;
                if read == 0 {
                    return Poll::Ready(Ok(None));
                }
                count.add(read);
                used.touch();
                buffer.advance(sink.take_now(buffer)?);
                Poll::Ready(Ok(Some(match buffer.len() < SMALL {
                    true => Bytes::copy_from_slice(buffer),
                    false => buffer.split().freeze(),
                })))
            })
        })
        .await;
        let Some(rest) = step? else { return Ok(()) };
        if !rest.is_empty() {
            sink.take(rest).await.map_err(Broken::Sink)?;
        }
    }
}

async fn from_stream(
    stream: &mut FrameReader,
    sink: &mut Sink<'_>,
    (count, used): (&Count, &Used),
) -> Result<(), Broken> {
    // On the heap: the future itself is moved when its Tokio task starts, and should be small.
    let mut pieces = Vec::new();
    loop {
        pieces.clear();
        let read = poll_fn(|context| {
            while pieces.len() < PIECES {
                match stream.poll_read(context, usize::MAX) {
                    Poll::Ready(Ok(Some(piece))) => pieces.push(piece),
                    other if pieces.is_empty() => return other.map_ok(drop),
                    _ => break,
                }
            }
            Poll::Ready(Ok(()))
        });
        read.await.map_err(|_| Broken::Source)?;
        if pieces.is_empty() {
            return Ok(());
        }
        used.touch();
        count.add(pieces.iter().map(Bytes::len).sum());
        stream.recv.fall_behind();
        sink.take_all(&mut pieces).await.map_err(Broken::Sink)?;
    }
}

impl Sink<'_> {
    /// Call this before each write. Before the second write, it turns off the kernel's delay.
    fn hurry(&mut self) {
        if let Sink::Local(socket, delay) = self {
            *delay = match *delay {
                Delay::NothingWritten => Delay::WrittenOnce,
                Delay::WrittenOnce => {
                    // On an error, the connection is only slower.
                    let _ = socket.as_ref().set_nodelay(true);
                    Delay::Never
                }
                Delay::Never => Delay::Never,
            };
        }
    }

    /// Writes as many bytes as possible without waiting, and returns their number.
    fn take_now(&mut self, bytes: &[u8]) -> Result<usize, Broken> {
        self.hurry();
        match self {
            Sink::Local(socket, _) => match socket.try_write(bytes) {
                Ok(written) => Ok(written),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(0),
                Err(error) => Err(Broken::Sink(error)),
            },
            Sink::Remote(_) => Ok(0),
        }
    }

    async fn take(&mut self, bytes: Bytes) -> io::Result<()> {
        self.hurry();
        match self {
            Sink::Local(socket, _) => socket.write_all(&bytes).await,
            Sink::Remote(stream) => stream.write(&mut [bytes]).await,
        }
    }

    /// Writes all pieces, and leaves them empty.
    async fn take_all(&mut self, pieces: &mut [Bytes]) -> io::Result<()> {
        self.hurry();
        match self {
            Sink::Local(socket, _) => write_all(socket, pieces).await,
            Sink::Remote(stream) => stream.write(pieces).await,
        }
    }

    /// Makes sure that the bytes so far arrive before the reset that follows.
    pub(super) async fn drain(&mut self) -> io::Result<()> {
        let socket: &tokio::net::TcpStream = match self {
            Sink::Local(socket, _) => (*socket).as_ref(),
            Sink::Remote(stream) => return stream.cut().await,
        };
        // Now the socket is writable only if it has no unsent bytes.
        SockRef::from(socket).set_tcp_notsent_lowat(1)?;
        let check = || {
            let mut sockets = [PollFd::new(socket.as_fd(), PollFlags::POLLOUT)];
            match poll(&mut sockets, PollTimeout::ZERO)? {
                0 => Err(io::ErrorKind::WouldBlock.into()),
                _ => Ok(()),
            }
        };
        socket.async_io(Interest::WRITABLE, check).await
    }

    async fn end(&mut self) -> io::Result<()> {
        match self {
            Sink::Local(socket, _) => {
                // The direction is complete, so the kernel must send the rest even if the other direction is cut off.
                SockRef::from(socket.as_ref()).set_linger(None)?;
                socket.shutdown().await
            }
            Sink::Remote(stream) => stream.finish().await,
        }
    }
}

async fn write_all(socket: &mut WriteHalf<'_>, pieces: &mut [Bytes]) -> io::Result<()> {
    let mut at = 0;
    while at < pieces.len() {
        let mut slices = [IoSlice::new(&[]); PIECES];
        for (slice, piece) in slices.iter_mut().zip(&pieces[at..]) {
            *slice = IoSlice::new(piece);
        }
        let left = (pieces.len() - at).min(PIECES);
        let mut written = socket.write_vectored(&slices[..left]).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        for piece in &mut pieces[at..] {
            let part = written.min(piece.len());
            piece.advance(part);
            written -= part;
            if !piece.is_empty() {
                break;
            }
            // This frees the memory of the piece.
            *piece = Bytes::new();
            at += 1;
        }
    }
    Ok(())
}
