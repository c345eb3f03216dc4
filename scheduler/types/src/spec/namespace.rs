//! Namespaces. An object is in the namespace `blog` if its name begins with `blog--`.
//!
//! So names stay unique in the whole cluster, and placement, engines and disks need not know about namespaces. People in a
//! namespace see the names without this prefix.

const SEPARATOR: &str = "--";
/// The maximum length of a namespace's name. It counts towards the 63 characters of a service's name.
const LENGTH_MAX: usize = 20;

/// The short name of the network for the services of a namespace that name no network.
pub const MAIN_NETWORK: &str = "main";

/// Whether a namespace can have this name.
#[must_use]
pub fn is_name(text: &str) -> bool {
    let is_word = |word: &str| {
        let is_fine = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
        !word.is_empty() && word.bytes().all(is_fine)
    };
    text.len() <= LENGTH_MAX && text.split('-').all(is_word)
}

/// The namespace of the object with this full name.
#[must_use]
pub fn of(name: &str) -> Option<&str> {
    let (namespace, _) = name.split_once(SEPARATOR)?;
    is_name(namespace).then_some(namespace)
}

/// The full name of an object.
#[must_use]
pub fn full_name(namespace: &str, short: &str) -> String {
    format!("{namespace}{SEPARATOR}{short}")
}

/// The short name of an object. `None`: it is not in this namespace.
#[must_use]
pub fn short_name<'a>(namespace: &str, full: &'a str) -> Option<&'a str> {
    full.strip_prefix(namespace)?.strip_prefix(SEPARATOR)
}

/// A message for people in a namespace, with short names in place of full ones.
#[must_use]
pub fn with_short_names(namespace: &str, text: &str) -> String {
    let prefix = full_name(namespace, "");
    let mut pieces = text.split(&prefix);
    let mut short = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        // In the middle of a word, the prefix is part of another name.
        if short.ends_with(|last: char| last.is_ascii_alphanumeric() || last == '-') {
            short.push_str(&prefix);
        }
        short.push_str(piece);
    }
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_short_name_leads_into_another_namespace() {
        for short in ["web", "-web", "shop--web", "--"] {
            let full = full_name("my-blog", short);
            assert_eq!(of(&full), Some("my-blog"));
            assert_eq!(short_name("my-blog", &full), Some(short));
            assert_eq!(short_name("my", &full), None);
        }
        assert_eq!(
            with_short_names("blog", "blog--a and myblog--b"),
            "a and myblog--b"
        );
        for name in ["", "a-", "-a", "a--b", "A", "a.b", "a_b"] {
            assert!(!is_name(name), "{name}");
        }
    }
}
