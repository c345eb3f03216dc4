//! Cuts the log of a container with a terminal into lines. It has no frames, so bollard passes it on in pieces of any size.

use bollard::{container::LogOutput, errors::Error};
use bytes::BytesMut;
use futures_util::{Stream, StreamExt, stream};

/// The same log, with one line in each piece. An error drops the unfinished line, which the next reading has whole.
pub(super) fn by_line(
    log: impl Stream<Item = Result<LogOutput, Error>>,
) -> impl Stream<Item = Result<LogOutput, Error>> {
    let mut line = BytesMut::new();
    let take = |line: &mut BytesMut| {
        let message = line.split().freeze();
        Ok(LogOutput::Console { message })
    };
    let with_end = log.map(Some).chain(stream::iter([None]));
    with_end.flat_map(move |piece| {
        let mut whole = Vec::new();
        match piece {
            Some(Ok(LogOutput::Console { message })) => {
                for part in message.split_inclusive(|byte| *byte == b'\n') {
                    line.extend_from_slice(part);
                    if part.ends_with(b"\n") {
                        whole.push(take(&mut line));
                    }
                }
            }
            Some(frame_or_error) => {
                line.clear();
                whole.push(frame_or_error);
            }
            None if line.is_empty() => {}
            None => whole.push(take(&mut line)),
        }
        stream::iter(whole)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn lines_are_the_same_for_pieces_of_any_size() {
        let log = b"1 one\r\n2 \n3 three\nunfinished";
        for size in 1..=log.len() {
            let pieces = log.chunks(size).map(|piece| {
                let message = piece.to_vec().into();
                Ok(LogOutput::Console { message })
            });
            let lines = by_line(stream::iter(pieces)).map(|line| line.unwrap().to_string());
            let lines: Vec<_> = lines.collect().await;
            assert_eq!(lines, ["1 one\r\n", "2 \n", "3 three\n", "unfinished"]);
        }
    }
}
