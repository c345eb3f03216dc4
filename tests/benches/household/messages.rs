//! A webhook that receives the cluster's notifications.

use std::{
    io::{BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    sync::mpsc::{Receiver, channel},
    thread,
    time::Duration,
};

use serde_json::{Deserializer, Value};

/// Listens on an address of this computer. Returns the URL, and the texts of the messages.
pub(crate) fn listen(host: &str) -> (String, Receiver<String>) {
    let listener = TcpListener::bind((host, 0)).unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let (sender, messages) = channel();
    thread::spawn(move || {
        let mut texts = listener
            .incoming()
            .filter_map(|stream| receive(&stream.ok()?));
        texts.try_for_each(|text| {
            eprintln!("  message: {}", text.replace('\n', " / "));
            sender.send(text)
        })
    });
    (url, messages)
}

fn receive(mut stream: &TcpStream) -> Option<String> {
    stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
    let mut reader = BufReader::new(stream);
    (&mut reader)
        .lines()
        .map_while(Result::ok)
        .find(String::is_empty)?;
    let body: Value = Deserializer::from_reader(reader).into_iter().next()?.ok()?;
    stream
        .write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
        .ok()?;
    Some(body["text"].as_str()?.to_owned())
}
