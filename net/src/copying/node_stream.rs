//! A connection's bytes on a stream between two nodes.
//!
//! A reset of a QUIC stream discards the bytes that were not read yet, but a reset of TCP comes after them. So the bytes
//! travel in frames, and a last frame says that the connection was cut off. A frame begins with its length: 4 bytes,
//! big-endian. With a node that does not know frames, the stream has only the connection's bytes.

use std::sync::Arc;
use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::backlog::{Backlog, CUT_OFF, WatchedStream};
use crate::{RecvStream, SendStream};

const HEADER_BYTES: usize = 4;
/// In place of a length: the connection was cut off here.
const CUT_FRAME: u32 = 0;
/// In place of a length: the frame ends with the stream.
const ENDLESS_FRAME: u32 = u32::MAX;

/// A stream between nodes. If it is dropped before it has ended, the other node sees a reset.
pub(crate) struct NodeStream {
    pub(super) writer: FrameWriter,
    pub(super) reader: FrameReader,
    pub(super) has_ended: bool,
}

impl NodeStream {
    /// `has_frames`: whether both nodes have agreed on frames.
    pub(crate) fn new(
        send: SendStream,
        recv: RecvStream,
        has_frames: bool,
        backlog: &Arc<Backlog>,
    ) -> Self {
        let recv = WatchedStream::new(recv, send.connection().clone(), backlog.clone());
        Self {
            writer: FrameWriter {
                send,
                has_frames,
                endless_header_bytes: 0,
                is_finished: false,
            },
            reader: FrameReader {
                recv,
                decoder: Decoder::new(has_frames),
            },
            has_ended: false,
        }
    }
}

impl Drop for NodeStream {
    fn drop(&mut self) {
        // An error means that this direction has already ended.
        if !self.has_ended {
            let _ = self.writer.send.reset(CUT_OFF.into());
        }
    }
}

/// The sending half of a [`NodeStream`].
pub(super) struct FrameWriter {
    pub(super) send: SendStream,
    has_frames: bool,
    /// How much of the header of an endless frame was written.
    endless_header_bytes: usize,
    /// Whether the last frame was written.
    pub(super) is_finished: bool,
}

impl FrameWriter {
    /// Writes the pieces as one frame, and leaves them empty.
    pub(super) async fn write(&mut self, pieces: &mut [Bytes]) -> io::Result<()> {
        let length: usize = pieces.iter().map(Bytes::len).sum();
        if self.has_frames && length > 0 {
            let length = u32::try_from(length).map_err(io::Error::other)?;
            self.send.write_u32(length).await?;
        }
        Ok(self.send.write_all_chunks(pieces).await?)
    }

    /// Writes to one endless frame. Don't mix this with [`Self::write`].
    pub(super) fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        while self.has_frames && self.endless_header_bytes < HEADER_BYTES {
            let rest = &ENDLESS_FRAME.to_be_bytes()[self.endless_header_bytes..];
            self.endless_header_bytes += ready!(AsyncWrite::poll_write(
                Pin::new(&mut self.send),
                context,
                rest
            ))?;
        }
        AsyncWrite::poll_write(Pin::new(&mut self.send), context, bytes)
    }

    /// Ends the direction normally.
    pub(super) async fn finish(&mut self) -> io::Result<()> {
        self.send.shutdown().await?;
        self.is_finished = true;
        Ok(())
    }

    /// Says that the connection was cut off after the bytes so far. Without frames, only a reset can say that.
    pub(super) async fn cut(&mut self) -> io::Result<()> {
        if self.is_finished || !self.has_frames {
            return Ok(());
        }
        self.send.write_u32(CUT_FRAME).await?;
        self.finish().await
    }
}

/// The receiving half of a [`NodeStream`].
pub(super) struct FrameReader {
    pub(super) recv: WatchedStream,
    decoder: Decoder,
}

impl FrameReader {
    /// The next bytes, at most `limit`. `None`: the direction has ended normally. An error is returned again at each
    /// later call.
    pub(super) fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        limit: usize,
    ) -> Poll<io::Result<Option<Bytes>>> {
        loop {
            if let Some(bytes) = self.decoder.next(limit)? {
                return Poll::Ready(Ok(Some(bytes)));
            }
            match ready!(self.recv.poll_chunk(context)) {
                Ok(Some(chunk)) => self.decoder.input = chunk,
                Ok(None) if self.decoder.may_end() => return Poll::Ready(Ok(None)),
                _ => self.decoder.state = State::Cut,
            }
        }
    }
}

/// Takes the headers out of a stream.
struct Decoder {
    input: Bytes,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Header { read: usize, length: u32 },
    Body { left: usize },
    Endless,
    Cut,
}

const BETWEEN_FRAMES: State = State::Header { read: 0, length: 0 };

impl Decoder {
    fn new(has_frames: bool) -> Self {
        Self {
            input: Bytes::new(),
            state: if has_frames {
                BETWEEN_FRAMES
            } else {
                State::Endless
            },
        }
    }

    fn may_end(&self) -> bool {
        matches!(self.state, BETWEEN_FRAMES | State::Endless)
    }

    /// The next bytes of the connection, at most `limit`. `None`: the input is used up.
    fn next(&mut self, limit: usize) -> io::Result<Option<Bytes>> {
        loop {
            let available = limit.min(self.input.len());
            match self.state {
                State::Cut => return Err(io::ErrorKind::ConnectionReset.into()),
                _ if self.input.is_empty() => return Ok(None),
                State::Endless => return Ok(Some(self.input.split_to(available))),
                State::Body { left } => {
                    self.state = match left.saturating_sub(available) {
                        0 => BETWEEN_FRAMES,
                        left => State::Body { left },
                    };
                    return Ok(Some(self.input.split_to(available.min(left))));
                }
                State::Header { read, length } => {
                    self.state = match (read + 1, length << 8 | u32::from(self.input.get_u8())) {
                        (HEADER_BYTES, CUT_FRAME) => State::Cut,
                        (HEADER_BYTES, ENDLESS_FRAME) => State::Endless,
                        (HEADER_BYTES, length) => State::Body {
                            left: length as usize,
                        },
                        (read, length) => State::Header { read, length },
                    };
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_does_not_depend_on_how_a_stream_is_split() {
        let streams: [(&[u8], &[u8], bool); 5] = [
            (b"\0\0\0\x02ab\0\0\0\x01c", b"abc", true),
            (b"\0\0\0\x02ab\0\0\0\0ignored", b"ab", false),
            (b"\0\0\0\x03ab", b"ab", false),
            (b"\0\0\0\x01a\0", b"a", false),
            (b"\xff\xff\xff\xff\0\0\0\0", b"\0\0\0\0", true),
        ];
        for (stream, expected, is_whole) in streams {
            for (size, limit) in (1..=stream.len()).flat_map(|size| [(size, 1), (size, 99)]) {
                let (mut decoder, mut read) = (Decoder::new(true), Vec::new());
                for piece in stream.chunks(size) {
                    decoder.input = Bytes::copy_from_slice(piece);
                    while let Ok(Some(bytes)) = decoder.next(limit) {
                        read.extend(bytes);
                    }
                }
                assert_eq!((&read[..], decoder.may_end()), (expected, is_whole));
            }
        }
    }
}
