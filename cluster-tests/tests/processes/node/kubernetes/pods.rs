//! Plays the kubelet: runs the command of a pod's template, with its variables, volumes and probes.
//! Each pod's name becomes a port on loopback, and each mount a directory.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use cluster_tests::commands::{printed, quire};
use cluster_tests::{copy_dir, free_address, wait_for};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Process, Rendered, items, text};
use crate::node::containers::service_links;
use crate::protocols::Http;

struct Pod {
    name: String,
    /// Its name in the cluster's DNS.
    host: String,
    address: String,
    template: Value,
    process: Option<Process>,
    root: TempDir,
}

impl Pod {
    fn container(&self) -> &Value {
        &self.template["spec"]["containers"][0]
    }

    fn path(&self, inside: &str) -> PathBuf {
        self.root.path().join(inside.trim_start_matches('/'))
    }

    /// The downward API.
    fn field(&self, source: &Value) -> &str {
        let path = text(&source["fieldRef"]["fieldPath"]);
        match path.split('\'').collect::<Vec<_>>()[..] {
            ["metadata.name"] => &self.name,
            ["metadata.annotations[", key, "]"] => {
                text(&self.template["metadata"]["annotations"][key])
            }
            _ => panic!("{path} is not played"),
        }
    }
}

pub struct Pods {
    pods: Vec<Pod>,
    installed: Rendered,
    /// Names and addresses that the pods have had in another namespace.
    former: Vec<(String, String)>,
}

impl Pods {
    pub fn new(installed: Rendered) -> Result<Pods> {
        let set = &installed.object("StatefulSet", "quire")?["spec"];
        let service = text(&set["serviceName"]);
        // Only then do all pods start at once, with names that resolve.
        let names = &installed.object("Service", service)?["spec"];
        assert_eq!(set["podManagementPolicy"], "Parallel");
        assert!(names["clusterIP"] == "None" && names["publishNotReadyAddresses"] == true);
        assert_eq!(names["selector"], set["template"]["metadata"]["labels"]);

        let mut pods = Vec::new();
        for ordinal in 0..set["replicas"].as_u64().context("replicas")? {
            pods.push(Pod {
                name: format!("quire-{ordinal}"),
                host: format!("quire-{ordinal}.{service}.default.svc.cluster.local"),
                address: free_address()?,
                template: set["template"].clone(),
                process: None,
                root: tempfile::tempdir()?,
            });
        }
        Ok(Pods { pods, installed, former: Vec::new() })
    }

    /// Ends the pods, and copies their volumes into `namespace`.
    pub fn copy_to(&mut self, namespace: &str) -> Result<()> {
        for pod in &mut self.pods {
            pod.process = None;
            self.former.push((pod.host.clone(), pod.address.clone()));
            pod.host = pod.host.replace(".default.", &format!(".{namespace}."));
            pod.address = free_address()?;

            let root = tempfile::tempdir()?;
            copy_dir(&pod.path("/data"), &root.path().join("data"))?;
            pod.root = root;
        }
        Ok(())
    }

    /// Gives all pods the template of `rendered`, from their next start.
    pub fn set_template(&mut self, rendered: &Rendered) -> Result<()> {
        let template = &rendered.object("StatefulSet", "quire")?["spec"]["template"];
        self.pods.iter_mut().for_each(|pod| pod.template = template.clone());
        Ok(())
    }

    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.pods.iter().map(|pod| pod.address.as_str())
    }

    /// Replaces the addresses and paths of a pod by those of this test.
    fn localize(&self, pod: &Pod, value: &str) -> String {
        let port = &pod.container()["ports"][0]["containerPort"];
        let mut value = value.replace(&format!("0.0.0.0:{port}"), &pod.address);
        for other in &self.pods {
            value = value.replace(&format!("{}:{port}", other.host), &other.address);
        }
        for (host, address) in &self.former {
            value = value.replace(&format!("{host}:{port}"), address);
        }
        assert!(!value.contains(&format!(":{port}")), "{value} names no pod");

        let Some(start) = value.find('/') else { return value };
        let (flag, path) = value.split_at(start);
        let has_path = |mount: &Value| Path::new(path).starts_with(text(&mount["mountPath"]));
        assert!(items(&pod.container()["volumeMounts"]).iter().any(has_path), "{path}");
        format!("{flag}{}", pod.path(path).display())
    }

    fn command(&self, pod: &Pod) -> Result<Command> {
        assert_eq!(pod.container()["command"], json!(["quire"]));
        let mut command = quire()?;
        command.env_clear().envs(service_links("quire")).env("QUIRE_IN_CONTAINER", "true");

        let mut earlier: Vec<(&str, String)> = Vec::new();
        for variable in items(&pod.container()["env"]) {
            let given = variable["value"].as_str();
            let mut value = given.unwrap_or_else(|| pod.field(&variable["valueFrom"])).to_owned();
            for (name, known) in &earlier {
                value = value.replace(&format!("$({name})"), known);
            }
            command.env(text(&variable["name"]), self.localize(pod, &value));
            earlier.push((text(&variable["name"]), value));
        }
        Ok(command)
    }

    fn mount_volumes(&self, pod: &Pod) -> Result<()> {
        let volumes = items(&pod.template["spec"]["volumes"]);
        for mount in items(&pod.container()["volumeMounts"]) {
            let dir = pod.path(text(&mount["mountPath"]));
            fs::create_dir_all(&dir)?;
            // A claim is not among the volumes, and keeps its content.
            let volume = volumes.iter().find(|volume| volume["name"] == mount["name"]);
            let Some(volume) = volume else { continue };
            fs::remove_dir_all(&dir)?;
            fs::create_dir_all(dir.join("..data"))?;

            // The kubelet shows each entry at the top through a link.
            let project = |name: &str, content: &[u8]| {
                let (file, top) = (dir.join("..data").join(name), name.split('/').next().unwrap());
                fs::create_dir_all(file.parent().unwrap())?;
                fs::write(file, content)?;
                match dir.join(top).exists() {
                    true => Ok(()),
                    false => symlink(Path::new("..data").join(top), dir.join(top)),
                }
            };
            if let Some(name) = volume["secret"]["secretName"].as_str() {
                let data = &self.installed.object("Secret", name)?["data"];
                for (key, value) in data.as_object().context("data")? {
                    project(key, &BASE64_STANDARD.decode(text(value))?)?;
                }
            }
            for item in volume["downwardAPI"]["items"].as_array().into_iter().flatten() {
                project(text(&item["path"]), pod.field(item).as_bytes())?;
            }
        }
        Ok(())
    }

    pub fn start(&mut self, ordinal: usize) -> Result<()> {
        let pod = &self.pods[ordinal];
        self.mount_volumes(pod)?;
        let args = items(&pod.container()["args"]).iter().map(|arg| self.localize(pod, text(arg)));
        let child = self.command(pod)?.args(args).stderr(File::create(pod.path("log"))?).spawn()?;
        self.pods[ordinal].process = Some(Process(child));
        Ok(())
    }

    /// Starts the pods that do not run, and waits until all are ready and know a leader.
    pub async fn start_missing(&mut self) -> Result<()> {
        for ordinal in 0..self.pods.len() {
            if self.pods[ordinal].process.is_none() {
                self.start(ordinal)?;
            }
        }
        for ordinal in 0..self.pods.len() {
            let knows = async || Ok(self.exec(ordinal, "cluster list").ok());
            wait_for("a leader", knows).await.with_context(|| self.log(ordinal))?;
            self.wait_until(ordinal, "readinessProbe").await?;
        }
        Ok(())
    }

    pub fn kill(&mut self, ordinal: usize) {
        self.pods[ordinal].process = None;
    }

    /// Deletes a pod, and creates it from `template`.
    pub async fn replace(&mut self, ordinal: usize, template: &Value) -> Result<()> {
        let mut old = self.pods[ordinal].process.take().context("the pod does not run")?;
        kill_process(Pid::from_child(&old.0), Signal::TERM)?;
        let status = wait_for("the pod to stop", async || Ok(old.0.try_wait()?)).await?;
        ensure!(status.success(), "{status}: {}", self.log(ordinal));

        self.pods[ordinal].template = template.clone();
        self.start(ordinal)
    }

    /// One step of the controller's rolling update.
    pub async fn update(&mut self, ordinal: usize, template: &Value) -> Result<()> {
        self.replace(ordinal, template).await?;
        self.wait_until(ordinal, "readinessProbe").await
    }

    pub async fn passes(&self, ordinal: usize, probe: &str) -> bool {
        let pod = &self.pods[ordinal];
        let get = &pod.container()[probe]["httpGet"];
        assert_eq!(get["port"], pod.container()["ports"][0]["name"]);
        let line = format!("GET {}", text(&get["path"]));
        Http::plain(&pod.address).ok(&line, "").await.is_ok()
    }

    pub async fn wait_until(&self, ordinal: usize, probe: &str) -> Result<()> {
        let passes = async || Ok(self.passes(ordinal, probe).await.then_some(()));
        wait_for(probe, passes).await.with_context(|| self.log(ordinal))
    }

    /// `kubectl exec POD -- quire WORDS`.
    pub fn exec(&self, ordinal: usize, words: &str) -> Result<String> {
        printed(&self.command(&self.pods[ordinal])?.args(words.split(' ')).output()?)
    }

    pub fn log(&self, ordinal: usize) -> String {
        fs::read_to_string(self.pods[ordinal].path("log")).unwrap_or_default()
    }
}
