//! Texts of other nodes, made safe to print. A hostile node could otherwise control users' terminals, or add lines to
//! the tables that users read.

use crate::{machine::NodeFacts, task::TaskReport};

/// Replaces control characters, such as line breaks, by spaces.
#[must_use]
pub fn harmless(text: &str) -> String {
    text.chars()
        .map(|c| if is_harmful(c) { ' ' } else { c })
        .collect()
}

/// Whether a character controls the terminal, or changes the direction of the text after it.
fn is_harmful(c: char) -> bool {
    c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

impl NodeFacts {
    /// The same facts, without control characters in the texts that clients print.
    #[must_use]
    #[doc(hidden)]
    pub fn harmless(&self) -> Self {
        let labels = self.engine_labels.iter();
        Self {
            hostname: harmless(&self.hostname),
            architecture: harmless(&self.architecture),
            os: harmless(&self.os),
            runtimes: self.runtimes.iter().map(|text| harmless(text)).collect(),
            agent_version: harmless(&self.agent_version),
            engine_version: harmless(&self.engine_version),
            engine_trouble: harmless(&self.engine_trouble),
            engine_labels: labels
                .map(|(key, text)| (harmless(key), harmless(text)))
                .collect(),
            plugins: self.plugins.iter().map(|text| harmless(text)).collect(),
            full_disks: self
                .full_disks
                .iter()
                .take(2)
                .map(|text| harmless(text))
                .collect(),
            ..self.clone()
        }
    }
}

impl TaskReport {
    /// Replaces control characters in the texts that clients print.
    #[doc(hidden)]
    pub fn make_harmless(&mut self) {
        let texts = [
            &mut self.service_name,
            &mut self.image,
            &mut self.message,
            &mut self.error,
            &mut self.container,
        ];
        for text in texts {
            if text.chars().any(is_harmful) {
                *text = harmless(text);
            }
        }
    }
}
