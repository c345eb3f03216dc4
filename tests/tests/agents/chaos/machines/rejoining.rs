//! A node that leaves the cluster, and joins it as a new node.

use std::{fs, thread};

use serde_json::json;

use super::{ALL, Access, Machines};

impl Machines {
    /// Tells a node to leave. It first hands its tasks over, which takes a while.
    pub(super) fn leave(&self, node: usize, access: &Access) -> Result<(), String> {
        access.set_open(node, false);
        if let Err(why) = self.wait_for_twin(node) {
            access.set_open(node, true);
            return Err(why);
        }
        let api = self.cluster[node].api();
        // With `force`, the node leaves even if it reaches no other one. The repair notices when it has left.
        thread::spawn(move || api.request("POST", "/swarm/leave?force=true", None));
        Ok(())
    }

    /// Lets the node join once it has left. Returns an error as long as it is not a member again.
    pub(super) fn rejoin(&mut self, node: usize, access: &Access) -> Result<(), String> {
        let info = self.cluster[node].get("/info")?;
        let text = |key: &str| info["Swarm"][key].as_str().unwrap_or_default();
        let is_new = !self.ids.contains_key(text("NodeID"));
        match text("LocalNodeState") {
            "inactive" => {
                self.join(node)?;
                Err("it has just joined".to_owned())
            }
            "active" if is_new => {
                self.remove_former(node)?;
                self.clear_disk(node);
                let id = self.cluster.learn_id(node);
                self.ids.insert(id, node);
                access.set_open(node, true);
                Ok(())
            }
            state => Err(format!("its state is {state}")),
        }
    }

    fn join(&self, node: usize) -> Result<(), String> {
        let mut active = self.active.iter();
        if active.any(|one| one.strike.fault.is_of_links()) {
            return Err("the links have a fault".to_owned());
        }
        let mut others = ALL.into_iter().filter(|one| *one != node);
        let member = others.find(|one| self.is_well(*one));
        let member = &self.cluster[member.ok_or("all other nodes have a fault")?];
        let token = member.get("/swarm")?["JoinTokens"]["Manager"].clone();
        let address = member.advertise.map(|address| address.to_string());
        let join = json!({ "JoinToken": token, "RemoteAddrs": [address] });
        match self.cluster[node].request("POST", "/swarm/join", Some(&join))? {
            (200, _) => Ok(()),
            (status, answer) => Err(format!("{status} {answer}")),
        }
    }

    /// Removes the node that the machine was before.
    fn remove_former(&self, node: usize) -> Result<(), String> {
        let roster = self.cluster[node].roster()?;
        let ids = roster.keys().map(|(_, id)| id);
        for id in ids.filter(|id| self.ids.get(*id) == Some(&node)) {
            match self.cluster[node].request("DELETE", &format!("/nodes/{id}"), None)? {
                (200..=299, _) => {}
                (status, answer) => return Err(format!("{status} {answer}")),
            }
        }
        Ok(())
    }

    /// Removes the state of the former node. Otherwise the small disk would be full after some hours.
    fn clear_disk(&self, node: usize) {
        let entries = fs::read_dir(&self.cluster[node].data);
        for entry in entries.into_iter().flatten().flatten() {
            let name = entry.file_name();
            if name.to_string_lossy().starts_with("set-aside-") {
                fs::remove_dir_all(entry.path()).expect("nothing uses this folder");
            }
        }
    }
}
