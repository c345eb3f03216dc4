//! Reads a file of variables, such as `.env`, as `docker compose` does.
//!
//! The rules are in Docker's manual, "Env file syntax". A quoted value may span several lines. ` #` starts a comment.
//! Variables are replaced except in single quotes.

use std::{collections::BTreeMap, ops::Range};

use super::{Dialect, substitute};

type Variables = BTreeMap<String, String>;

/// The maximum size of all values together, in bytes, with their variables replaced.
const VALUES_BYTES_MAX: usize = 8 << 20;

/// An error in the file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    /// The line, from 1.
    pub line: usize,
    /// What is wrong, and what to write instead. Never contains the value, which may be a password. The only exception
    /// is the message in `${NAME:?message}`.
    pub message: String,
}

struct Statement<'a> {
    name: &'a str,
    /// `None` if the line has only a name. The variable then keeps its value, if it has one.
    value: Option<String>,
    rest: &'a str,
}

/// Adds the variables of a file to `out`. Its values can use the variables in `outer`, which take precedence, and in `out`.
pub(crate) fn parse(
    text: &str,
    outer: &[&Variables],
    dialect: Dialect,
    out: &mut Variables,
) -> Result<(), Fault> {
    let inherited = |name: &str| outer.iter().find_map(|variables| variables.get(name));
    let mut bytes_left = VALUES_BYTES_MAX;
    let mut rest = text.trim_start_matches('\u{feff}').trim_start();
    while !rest.is_empty() {
        if rest.starts_with('#') {
            rest = split_line(rest).1.trim_start();
            continue;
        }
        let expand = |text: &str| {
            substitute::expand(
                text,
                &|name| inherited(name).or_else(|| out.get(name)),
                dialect,
                bytes_left,
            )
        };
        let read = statement(rest, dialect, expand).map_err(|message| Fault {
            line: text[..text.len() - rest.len()].matches('\n').count() + 1,
            message,
        })?;
        rest = read.rest.trim_start();
        if let Some(value) = read.value.or_else(|| inherited(read.name).cloned()) {
            bytes_left = bytes_left.saturating_sub(value.len());
            out.insert(read.name.to_owned(), value);
        }
    }
    Ok(())
}

/// A line of a file of variables, or several if its value spans them.
#[doc(hidden)]
#[non_exhaustive]
pub struct Definition<'a> {
    /// The variable's name.
    pub name: &'a str,
    /// Its value, in which no variable is replaced. `None`: the line has only the name.
    pub value: Option<String>,
    /// Its bytes in the file.
    pub place: Range<usize>,
}

/// The definitions in a file of variables, up to its first error.
#[doc(hidden)]
#[must_use]
pub fn definitions(text: &str) -> Vec<Definition<'_>> {
    let mut all = Vec::new();
    let mut rest = text.trim_start_matches('\u{feff}').trim_start();
    while !rest.is_empty() {
        if rest.starts_with('#') {
            rest = split_line(rest).1.trim_start();
            continue;
        }
        let Ok(read) = statement(rest, Dialect::Compose, |text| Ok(text.to_owned())) else {
            break;
        };
        let start = text.len() - rest.len();
        all.push(Definition {
            name: read.name,
            value: read.value,
            place: start..start + text[start..text.len() - read.rest.len()].trim_end().len(),
        });
        rest = read.rest.trim_start();
    }
    all
}

fn statement<'a>(
    text: &'a str,
    dialect: Dialect,
    expand: impl Fn(&str) -> Result<String, String>,
) -> Result<Statement<'a>, String> {
    let exported = text
        .strip_prefix("export")
        .map(|rest| (rest, skip_blanks(rest)));
    let text = match exported {
        Some((rest, name)) if name.len() < rest.len() => name,
        _ => text,
    };
    let end = text.find(['=', ':', '\n']).unwrap_or(text.len());
    let name = text[..end].trim_end();
    let is_of_names = |c: char| c.is_alphanumeric() || "_.-[]".contains(c);
    if name.is_empty() || !name.chars().all(is_of_names) {
        return Err("this is not a variable: write NAME=value".to_owned());
    }
    let Some(value) = text[end..].strip_prefix(['=', ':']).map(skip_blanks) else {
        let (value, rest) = (None, &text[end..]);
        return Ok(Statement { name, value, rest });
    };

    let (value, rest) = if let Some(inner) = value.strip_prefix('\'') {
        let (inner, rest) = quoted(inner, '\'', dialect)?;
        (inner.replace("\\'", "'"), rest)
    } else if let Some(inner) = value.strip_prefix('"') {
        let (inner, rest) = quoted(inner, '"', dialect)?;
        (expand(&unescaped(inner, dialect))?, rest)
    } else {
        let (line, rest) = split_line(value);
        let value = line.split_once(" #").map_or(line, |(value, _)| value);
        (expand(value.trim_end())?, rest)
    };
    let value = Some(value);
    Ok(Statement { name, value, rest })
}

/// The text without leading blanks. Stops at the end of the line.
fn skip_blanks(text: &str) -> &str {
    text.trim_start_matches(|c: char| c != '\n' && c.is_whitespace())
}

/// The first line, and the text after it.
fn split_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

/// The text before the closing quote, and the text after the line of that quote.
fn quoted(text: &str, quote: char, dialect: Dialect) -> Result<(&str, &str), String> {
    let mut is_escaped = false;
    let end = text.find(|c: char| {
        let is_end = c == quote && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    });
    let end = end.ok_or_else(|| format!("the value has no closing {quote}"))?;
    if dialect.is_compose() {
        return Ok((&text[..end], &text[end + 1..]));
    }
    let (after, rest) = split_line(&text[end + 1..]);
    match after.trim_start() {
        "" => Ok((&text[..end], rest)),
        comment if comment.starts_with('#') => Ok((&text[..end], rest)),
        _ => Err(format!(
            "after the closing {quote} only a comment may follow"
        )),
    }
}

/// Resolves the escapes of a double-quoted value. An escaped dollar sign becomes `$$`, which the replacement of
/// variables turns into `$`.
fn unescaped(text: &str, dialect: Dialect) -> String {
    let mut out = String::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        match (c, rest.clone().next()) {
            ('\\', Some('n')) => out.push('\n'),
            ('\\', Some('r')) => out.push('\r'),
            ('\\', Some('t')) => out.push('\t'),
            ('\\', Some('a')) if dialect.is_compose() => out.push('\x07'),
            ('\\', Some('b')) if dialect.is_compose() => out.push('\x08'),
            ('\\', Some('f')) if dialect.is_compose() => out.push('\x0c'),
            ('\\', Some('v')) if dialect.is_compose() => out.push('\x0b'),
            ('\\', Some('0')) if dialect.is_compose() => {
                let digits = rest
                    .as_str()
                    .get(1..4)
                    .filter(|digits| !digits.starts_with('+'));
                match digits.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
                    Some(byte) => {
                        out.push(byte.into());
                        rest.nth(2);
                    }
                    // Compose drops the zero.
                    None => out.push(c),
                }
            }
            ('\\', Some('$')) => out.push_str("$$"),
            ('\\', Some(quoted @ ('"' | '\\'))) => out.push(quoted),
            _ => {
                out.push(c);
                continue;
            }
        }
        rest.next();
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<BTreeMap<String, String>, (usize, String)> {
        let mut variables = BTreeMap::from([("HOME".to_owned(), "/root".to_owned())]);
        let outer = variables.clone();
        parse(text, &[&outer], Dialect::Stack, &mut variables)
            .map_err(|fault| (fault.line, fault.message))?;
        variables.extend(outer);
        variables.remove("HOME");
        Ok(variables)
    }

    #[test]
    fn values_are_read_as_docker_compose_reads_them() {
        for (line, value) in [
            ("A=x", "x"),
            ("  export A = x  ", "x"),
            ("A: x", "x"),
            ("A=", ""),
            ("A=x y # comment", "x y"),
            ("A=x#y", "x#y"),
            ("A='x # y' # comment", "x # y"),
            ("A=\"x # y\"# comment", "x # y"),
            (r#"A="a\tb\\c\"d\$HOME""#, "a\tb\\c\"d$HOME"),
            (r"A='it\'s $HOME\n'", r"it's $HOME\n"),
            ("A=\"two\nlines\"", "two\nlines"),
            ("A=$HOME/${B:-b}$$", "/root/b$"),
            ("A=\"$HOME\"\r\n", "/root"),
            ("B=1\nA=${B}2", "12"),
            ("A=1\nA=2", "2"),
            ("export=1\nA=$export", "1"),
        ] {
            assert_eq!(read(line).unwrap()["A"], value, "{line:?}");
        }
        let empty = read("\u{feff}# A=1\n\n \t# B\nHOME\nNONE\nHOME=/other\n");
        assert_eq!(empty, Ok(BTreeMap::new()));
    }

    #[test]
    fn errors_name_the_line_and_never_show_the_text() {
        for (text, line, message) in [
            ("A=1\n\npass word=1", 3, "write NAME=value"),
            ("=x", 1, "write NAME=value"),
            ("A=1\nB='x\n\n", 2, "no closing '"),
            ("A=\"x\"y", 1, "only a comment"),
            (
                "#\nA=a${1}",
                2,
                "dollar sign that does not start a variable",
            ),
            ("A=${", 1, "write $$"),
        ] {
            let (at, said) = read(text).unwrap_err();
            assert!(
                at == line && said.contains(message),
                "{text:?}: {at}: {said}"
            );
        }
        let doubled = |number: usize| format!("A{}=$A{number}$A{number}\n", number + 1);
        let bomb: String = (0..40).map(doubled).collect();
        assert!(read(&format!("A0=xxxxxxxx\n{bomb}")).is_err());
    }
}
