//! A placement rule that is a Python function. Each run has an interpreter of its own, which runs `serve.py`.

use std::{
    collections::BTreeMap,
    env,
    io::{BufRead, BufReader, Write},
    path::PathBuf,
    process::{ChildStdin, ChildStdout, Command, Stdio},
    sync::Arc,
};

use serde::Deserialize;
use serde_json::json;

use super::watch::{Watch, fail};
use crate::placement::{Cluster, Owners, Placer};

/// Names the interpreter. The default is `python3`.
const VARIABLE: &str = "SHOAL_SIM_PYTHON";

/// A function in a file, written as `rules.py:place`.
#[derive(Clone, Debug)]
pub(crate) struct Function {
    pub(crate) file: PathBuf,
    /// The file as it was when the plan was read, so that an edit does not reach the runs of a sweep that has begun.
    pub(crate) code: Arc<[u8]>,
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Answer {
    /// The node of each slot, in their order.
    Owners(Vec<Option<String>>),
    Failure(String),
}

struct Interpreter(ChildStdin, BufReader<ChildStdout>);

impl Function {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (file, name) = text.rsplit_once(':')?;
        (file.ends_with(".py") && !name.is_empty()).then(|| Self {
            file: file.into(),
            code: Arc::default(),
            name: name.to_owned(),
        })
    }

    /// The name without the file's folder.
    pub(crate) fn short_name(&self) -> String {
        let file = self.file.file_name().unwrap_or_default();
        format!("{}:{}", file.display(), self.name)
    }

    pub(crate) fn start(
        &self,
        parameters: &toml::Table,
        seed: u64,
        watch: &Watch,
    ) -> Box<dyn Placer> {
        let python = env::var_os(VARIABLE).unwrap_or_else(|| "python3".into());
        let mut command = Command::new(&python);
        command
            .args(["-B", "-c", include_str!("serve.py")])
            .arg(&self.file);
        command.args([
            &self.name,
            &seed.to_string(),
            &json!(parameters).to_string(),
        ]);
        // Otherwise the order of a set of texts would differ from run to run.
        command.env("PYTHONHASHSEED", "0");
        // After ^C, a sweep finishes its runs, so the signal must not reach their interpreters.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let started = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = started.unwrap_or_else(|error| {
            fail(format!(
                "needs {}, which does not start: {error}. {VARIABLE} can name another interpreter",
                python.display()
            ))
        });
        let pipes = process.stdin.take().zip(process.stdout.take());
        watch.adopt(process);
        let (mut questions, answers) = pipes.expect("both are piped");
        // If the interpreter has ended, the first question finds that out.
        let _ = writeln!(questions, "{}", self.code.len())
            .and_then(|()| questions.write_all(&self.code));
        Box::new(Interpreter(questions, BufReader::new(answers)))
    }
}

impl Placer for Interpreter {
    fn place(&mut self, cluster: &Cluster) -> Owners {
        let ids = BTreeMap::from_iter(cluster.nodes.keys().map(|id| (id.to_string(), *id)));
        let weight = |id| f64::from(cluster.nodes[id].thousandths()) / 1e3;
        let nodes = BTreeMap::from_iter(ids.iter().map(|(name, id)| (name, weight(id))));
        let slots = cluster
            .slots()
            .map(|(service, number)| (service.to_string(), number));
        let question = format!("{}\n", json!([nodes, Vec::from_iter(slots)]));
        // An interpreter that has failed at its start reads no question, but has left an answer.
        let (_, mut line) = (self.0.write_all(question.as_bytes()), String::new());
        let answer = self.1.read_line(&mut line).ok();
        let owners = match answer.and_then(|_| serde_json::from_str(&line).ok()) {
            Some(Answer::Owners(owners)) => owners,
            Some(Answer::Failure(what)) => fail(what),
            None => fail("has ended its interpreter".to_owned()),
        };
        let id = |name: String| match ids.get(&name) {
            Some(id) => *id,
            None => fail(format!(
                "names the node {name:.60}, which is not in the cluster now"
            )),
        };
        let owners = cluster.slots().zip(owners);
        owners
            .filter_map(|(slot, name)| Some((slot, id(name?))))
            .collect()
    }
}
