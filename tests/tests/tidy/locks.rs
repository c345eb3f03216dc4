//! A thread that reads the cluster's view must not read it again meanwhile. The owner's next write would come between the two, and
//! all three would wait for ever. The lock of `view.borrow().clone()` lasts until the end of its statement.

use super::{fail_if_any, tree};

/// The names of the values whose methods may read the view.
const READERS: [&str; 3] = ["handle", "shared", "self"];

/// The statements that bind a tuple, and call a reader after they have borrowed the view.
fn nested_reads(code: &str) -> impl Iterator<Item = String> {
    let statements = code.split("let (").skip(1);
    let statements = statements.filter_map(|rest| rest.split([';', '{']).next());
    let statements = statements.map(|one| String::from_iter(one.split_whitespace()));
    statements.filter(|statement| {
        let rest = statement.split_once("view.borrow()").unwrap_or_default().1;
        let mut calls = rest.split(',').filter(|one| !one.contains(".borrow()"));
        calls.any(|one| {
            READERS.iter().any(|reader| {
                let method = one
                    .strip_prefix(reader)
                    .and_then(|rest| rest.split_once('('));
                one.contains(&format!("({reader}"))
                    || method.is_some_and(|(path, _)| path.matches('.').count() == 1)
            })
        })
    })
}

#[test]
fn no_statement_may_read_the_view_twice() {
    let files = tree::files_with_end(".rs").into_iter();
    let findings = files
        .filter(|file| file.path.starts_with("node/"))
        .flat_map(|file| {
            let found = nested_reads(&file.text);
            Vec::from_iter(found.map(|one| {
                format!(
                    "{}: clone the view in a statement of its own: ({one}",
                    file.path
                )
            }))
        });
    fail_if_any(&Vec::from_iter(findings));
}

#[test]
fn a_call_after_the_borrow_is_found() {
    for (rest, count) in [
        ("handle.recovery()", 1),
        ("current(shared)", 1),
        ("shared.data.borrow().clone()", 0),
        ("now()", 0),
    ] {
        let code = format!("let (a, b) = (handle.view.borrow().clone(), {rest});");
        assert_eq!(nested_reads(&code).count(), count, "{rest}");
    }
}
