//! Options from environment variables. An empty variable counts as not set: files in /etc/default often contain lines
//! such as `SHOAL_JOIN=`. So do the empty items of a list.

use std::ffi::{OsStr, OsString};

use clap::{Arg, Command, builder::Resettable};

/// The same command, but its options ignore empty variables and items.
pub(super) fn without_empty(command: Command) -> Command {
    without(command, |name| std::env::var_os(name))
}

fn without(command: Command, value_of: fn(&OsStr) -> Option<OsString>) -> Command {
    let command = command.mut_args(|option| match option.get_env().and_then(value_of) {
        Some(value) if value.is_empty() => option.env(Resettable::Reset),
        Some(value) => without_empty_items(option, &value),
        None => option,
    });
    command.mut_subcommands(|inner| without(inner, value_of))
}

fn without_empty_items(option: Arg, value: &OsStr) -> Arg {
    let Some((text, delimiter)) = value.to_str().zip(option.get_value_delimiter()) else {
        return option;
    };
    let is_blank = |item: &&str| item.trim().is_empty();
    let (blank, items): (Vec<_>, Vec<_>) = text.split(delimiter).partition(is_blank);
    if blank.is_empty() {
        return option;
    }
    // clap has no other way to change what a variable says. The items may be secrets.
    let items = items
        .into_iter()
        .map(|item| &*String::leak(item.to_owned()));
    let option = option.env(Resettable::Reset).hide_default_value(true);
    option.default_values(items)
}

/// A warning for each of the agent's variables whose value has a comment. systemd takes that for a part of the value.
pub(super) fn comments(variables: impl Iterator<Item = (OsString, OsString)>) -> Vec<String> {
    let commented = variables.filter(|(name, value)| {
        let value = value.to_string_lossy();
        name.to_string_lossy().starts_with("SHOAL_")
            && (value.contains(" #") || value.contains("\t#"))
    });
    let warnings = commented.map(|(name, _)| {
        format!(
            "warning: the value of {} includes the # and all that follows it. In /etc/default/shoal, a comment needs a line of its own",
            name.display()
        )
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use clap::ArgAction;

    use super::*;

    #[test]
    fn ignored_variables_are_not_read_by_any_subcommand() {
        let option = |name: &'static str| Arg::new(name).long(name).env(name);
        let inner = Command::new("agent").args([option("JOIN"), option("LISTEN")]);
        let command = Command::new("shoal").subcommand(inner);
        let command = without(command, |name| (name == "JOIN").then(OsString::new));
        let agent = command.find_subcommand("agent").unwrap();
        let read = agent.get_arguments().filter_map(Arg::get_env);
        assert_eq!(read.collect::<Vec<_>>(), ["LISTEN"]);
    }

    #[test]
    fn a_list_may_have_more_spaces_than_it_needs() {
        let option = Arg::new("to").long("to").env("TO").value_delimiter(' ');
        let command = Command::new("shoal").arg(option.action(ArgAction::Append));
        let mut command = without(command, |_| Some(" first  second ".into()));
        assert!(!command.render_help().to_string().contains("first"));
        let matches = command.get_matches_from(["shoal"]);
        let items = matches.get_many::<String>("to").unwrap();
        assert_eq!(Vec::from_iter(items), ["first", "second"]);
    }

    #[test]
    fn a_comment_after_a_value_is_named_without_the_value() {
        let all = [
            ("SHOAL_JOIN", "key # mine"),
            ("SHOAL_NAME", "a#b"),
            ("PS1", " # "),
        ];
        let warnings = comments(
            all.into_iter()
                .map(|(name, value)| (name.into(), value.into())),
        );
        assert!(
            matches!(&warnings[..], [one] if one.contains("SHOAL_JOIN") && !one.contains("key"))
        );
    }
}
