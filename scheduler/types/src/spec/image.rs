//! Checks names of images, such as `registry.example.org:5000/team/app:1`.
//!
//! The grammar is that of Docker (`github.com/distribution/reference`): `[domain/]path[:tag][@digest]`.

use std::net::Ipv6Addr;

/// The maximum length of a tag.
const TAG_MAX: usize = 128;
/// The minimum number of digits of a digest.
const DIGEST_MIN: usize = 32;

/// Why a text is not the name of an image, in Docker's words.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadImage {
    /// The text does not match the grammar.
    #[error("invalid reference format")]
    Format,
    /// The name would be valid in lower case.
    #[error("invalid reference format: repository name must be lowercase")]
    Uppercase,
}

/// Checks the name of an image.
///
/// # Errors
/// What is wrong with the name.
pub fn check_image(image: &str) -> Result<(), BadImage> {
    let (name, digest) = split(image, '@');
    let last_part = name.rfind('/').map_or(0, |slash| slash + 1);
    let (end, tag) = split(&name[last_part..], ':');
    let name = &name[..last_part + end.len()];
    if !tag.is_none_or(is_tag) || !digest.is_none_or(is_digest) {
        return Err(BadImage::Format);
    }
    let path = match name.split_once('/') {
        Some((first, rest)) if is_domain(first) => rest,
        _ => name,
    };
    let is_path = |path: &str| path.split('/').all(is_component);
    match is_path(path) {
        true => Ok(()),
        false if is_path(&path.to_ascii_lowercase()) => Err(BadImage::Uppercase),
        false => Err(BadImage::Format),
    }
}

fn split(text: &str, at: char) -> (&str, Option<&str>) {
    match text.split_once(at) {
        Some((start, end)) => (start, Some(end)),
        None => (text, None),
    }
}

/// Whether the part before the first slash is the domain of a registry, and not the beginning of the path. A domain has
/// a dot, a port or a capital letter, or is `localhost`.
fn is_domain(text: &str) -> bool {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (text, None),
    };
    let is_marked = text.contains(['.', ':']) || text.bytes().any(|byte| byte.is_ascii_uppercase());
    let is_port = |port: &str| !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    let address = host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    let is_host = match address {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => host.split('.').all(is_label),
    };
    (is_marked || text == "localhost") && is_host && port.is_none_or(is_port)
}

/// Whether a text is one part of a domain name.
fn is_label(text: &str) -> bool {
    let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    !text.is_empty() && text.bytes().all(is_inner) && !text.starts_with('-') && !text.ends_with('-')
}

/// Whether a text is one part of the path: small letters and digits, which `.`, `_`, `__` or any number of `-` may
/// separate.
fn is_component(text: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    let is_separator = |between: &str| {
        matches!(between, "." | "_" | "__") || between.bytes().all(|byte| byte == b'-')
    };
    text.starts_with(is_plain) && text.ends_with(is_plain) && text.split(is_plain).all(is_separator)
}

fn is_tag(text: &str) -> bool {
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let is_inner = |byte: u8| is_word(byte) || matches!(byte, b'.' | b'-');
    text.len() <= TAG_MAX && text.bytes().next().is_some_and(is_word) && text.bytes().all(is_inner)
}

fn is_digest(text: &str) -> bool {
    let Some((algorithm, digits)) = text.split_once(':') else {
        return false;
    };
    let is_name = algorithm.starts_with(|letter: char| letter.is_ascii_alphabetic());
    let is_digit = |byte: u8| byte.is_ascii_hexdigit();
    is_name && digits.len() >= DIGEST_MIN && digits.bytes().all(is_digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_docker_accepts_are_accepted() {
        let digest = format!(
            "registry.example.org:5000/team/app@sha256:{}",
            "0a".repeat(32)
        );
        for image in [
            "scratch",
            "mariadb:11",
            "traefik/whoami",
            "docker.io/library/redis:7-alpine",
            "localhost/a__b/c--d.e_f:V1_x",
            "127.0.0.1:1/nothing:9",
            "[2001:db8::1]:5000/app",
            "Registry/app",
            &digest,
        ] {
            assert_eq!(check_image(image), Ok(()), "{image}");
        }
    }

    #[test]
    fn names_that_docker_refuses_are_refused() {
        for image in [
            "",
            " ",
            "maria db:11",
            "mariadb: 11",
            "app:",
            "x:-",
            "/app",
            "app/",
            "a//b",
            "a..b",
            "-app",
            "app@sha256:0",
            "https://a.org/b",
            "a.org:port/b",
            "käse",
        ] {
            assert_eq!(check_image(image), Err(BadImage::Format), "{image}");
        }
        for image in ["Nginx", "team/App:1"] {
            assert_eq!(check_image(image), Err(BadImage::Uppercase), "{image}");
        }
    }
}
