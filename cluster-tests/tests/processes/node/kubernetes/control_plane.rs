//! The chart on a real API server, with the real controller of StatefulSets. No pod runs, so the
//! test says when one is ready.

use std::fs::{self, File};
use std::process::Command;

use anyhow::{Context as _, Result};
use cluster_tests::commands::printed;
use cluster_tests::{free_address, free_ports, tools, wait_for};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Chart, FAILING, FIRST, Process, items};

struct ControlPlane {
    servers: Vec<Process>,
    dir: TempDir,
}

impl ControlPlane {
    async fn start() -> Result<ControlPlane> {
        let mut plane = ControlPlane { servers: Vec::new(), dir: tempfile::tempdir()? };
        let dir = plane.dir.path().to_owned();
        let (etcd, peer, port) = (free_address()?, free_address()?, free_ports(1)?[0]);
        let server = format!("https://127.0.0.1:{port}");
        let cluster = json!({ "server": server, "certificate-authority": "apiserver.crt" });
        let config = json!({
            "current-context": "test",
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test" } }],
            "clusters": [{ "name": "test", "cluster": cluster }],
            "users": [{ "name": "test", "user": { "token": "test" } }],
        });
        fs::write(dir.join("config"), config.to_string())?;
        fs::write(dir.join("tokens"), "test,test,1,system:masters\n")?;

        plane.spawn(&format!(
            "etcd --listen-client-urls http://{etcd} --advertise-client-urls http://{etcd}
             --listen-peer-urls http://{peer}"
        ))?;
        // The server makes this key itself, for its certificate.
        plane.spawn(&format!(
            "kube-apiserver --etcd-servers http://{etcd} --cert-dir . --token-auth-file tokens
             --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port {port}
             --endpoint-reconciler-type none --service-cluster-ip-range 10.0.0.0/24
             --service-account-issuer {server} --service-account-key-file apiserver.key
             --service-account-signing-key-file apiserver.key"
        ))?;
        let log = || fs::read_to_string(dir.join("kube-apiserver.log")).unwrap_or_default();
        let is_up = async || Ok(plane.get("namespace/default").ok());
        wait_for("the API server", is_up).await.with_context(log)?;

        plane.spawn(
            "kube-controller-manager --kubeconfig config --secure-port 0 --leader-elect=false
             --controllers statefulset,serviceaccount",
        )?;
        Ok(plane)
    }

    fn command(&self, line: &str) -> Result<Command> {
        let dir = self.dir.path();
        let mut words = line.split_whitespace();
        let mut command = Command::new(tools::kubernetes(words.next().context("no program")?)?);
        command.env_clear().env("HOME", dir).env("KUBECONFIG", dir.join("config"));
        command.args(words).current_dir(dir);
        Ok(command)
    }

    fn spawn(&mut self, line: &str) -> Result<()> {
        let (program, _) = line.split_once(' ').context("no arguments")?;
        let log = File::create(self.dir.path().join(format!("{program}.log")))?;
        self.servers.push(Process(self.command(line)?.stderr(log).spawn()?));
        Ok(())
    }

    fn kubectl(&self, words: &str) -> Result<String> {
        printed(&self.command(&format!("kubectl {words}"))?.output()?)
    }

    fn get(&self, object: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.kubectl(&format!("get {object} -o json"))?)?)
    }

    fn helm(&self, chart: &Chart, words: &str) -> Result<String> {
        printed(&chart.helm(words)?.env("KUBECONFIG", self.dir.path().join("config")).output()?)
    }

    /// Asks the server whether it would accept the result of `helm template`.
    fn try_template(&self, chart: &Chart, words: &str) -> Result<String> {
        let yaml = self.helm(chart, &format!("template {words} ./chart --set image=quire:1"))?;
        fs::write(self.dir.path().join("rendered"), yaml)?;
        self.kubectl("apply --dry-run=server --validate=strict --warnings-as-errors -f rendered")
    }

    fn set_ready(&self, ordinal: usize) -> Result<()> {
        let ready = json!({ "type": "Ready", "status": "True" });
        let patch = json!({ "status": { "phase": "Running", "conditions": [ready] } });
        self.kubectl(&format!("patch pod quire-{ordinal} --subresource status -p {patch}"))?;
        Ok(())
    }

    /// Waits until the builds of the pods have these numbers of files.
    async fn wait_for_builds(&self, wanted: [usize; 3]) -> Result<()> {
        let files = |pod: &Value| pod["metadata"]["annotations"].as_object().map(|all| all.len());
        let have_them = async || {
            let pods = self.get("pods")?;
            Ok(items(&pods["items"]).iter().filter_map(files).eq(wanted).then_some(()))
        };
        wait_for(&format!("the builds {wanted:?}"), have_them).await
    }
}

/// Kubernetes must accept the chart under its strictest policy, replace one pod at a time, and roll
/// back past a pod that is not ready. Each pod must keep its own build, and the cluster its secret.
#[tokio::test]
#[ignore = "long, needs helm and Kubernetes"]
async fn kubernetes_installs_upgrades_and_rolls_back_the_chart() -> Result<()> {
    const INSTALL: &str = "upgrade --install quire ./chart --set image=quire:1";
    let plane = ControlPlane::start().await?;
    plane.kubectl("label namespace default pod-security.kubernetes.io/enforce=restricted")?;

    let bare = Chart::with(&[])?;
    plane.helm(&bare, "lint --strict ./chart --set image=quire:1")?;
    plane.try_template(&bare, "plain")?;
    plane.try_template(&bare, "valued --set schema.files.extensions=prices")?;
    plane.try_template(
        &bare,
        "full --set replicas=5,existingSecret=own,schema.dir=/schema,storage.className=fast
         --set env.QUIRE_LIMITS__DATABASES=5000,envFrom[0].secretRef.name=s3,extraNames={db}
         --set serviceAccountName=db,nodeSelector.disk=ssd,tolerations[0].operator=Exists
         --set imagePullSecrets[0].name=registry",
    )?;

    let first = Chart::with(&[FIRST])?;
    plane.helm(&first, INSTALL)?;
    plane.wait_for_builds([1, 1, 1]).await?;
    assert_eq!(plane.get("pod/quire-0")?["metadata"]["annotations"]["quire/schema-0"], FIRST);
    let secret = plane.get("secret/quire-cluster")?["data"].take();
    (0..3).try_for_each(|ordinal| plane.set_ready(ordinal))?;

    plane.helm(&Chart::with(&[FIRST, FAILING])?, INSTALL)?;
    plane.wait_for_builds([1, 1, 2]).await?;
    plane.set_ready(2)?;
    plane.wait_for_builds([1, 2, 2]).await?;
    plane.set_ready(1)?;
    plane.wait_for_builds([2, 2, 2]).await?;

    // Pod 0 never becomes ready.
    plane.helm(&first, "rollback quire")?;
    plane.wait_for_builds([2, 2, 1]).await?;
    plane.set_ready(2)?;
    plane.wait_for_builds([2, 1, 1]).await?;
    plane.set_ready(1)?;
    plane.wait_for_builds([1, 1, 1]).await?;

    // The rehearsal fails on pod 2, which never becomes ready.
    plane.set_ready(0)?;
    plane.helm(&Chart::with(&[FIRST, FAILING])?, INSTALL)?;
    plane.wait_for_builds([1, 1, 2]).await?;
    plane.helm(&first, "rollback quire")?;
    plane.wait_for_builds([1, 1, 1]).await?;

    let redrawn = plane.try_template(&first, "quire").unwrap_err().to_string();
    assert!(redrawn.contains("field is immutable when `immutable` is set"), "{redrawn}");
    plane.helm(&first, "uninstall quire")?;
    plane.helm(&first, INSTALL)?;
    assert_eq!(plane.get("secret/quire-cluster")?["data"], secret);

    // An upgrade forgets the values of the install.
    plane.helm(&bare, "install big ./chart --set image=quire:1,replicas=5,existingSecret=own")?;
    let installed = plane.get("statefulset/big")?["spec"].take();
    let notes = plane.helm(&bare, "upgrade big ./chart --set image=quire:1")?;
    assert_eq!(plane.get("statefulset/big")?["spec"], installed);
    assert!(plane.get("secret/big-cluster").is_err());
    assert!(notes.contains("kubectl delete pod -n default big-0 big-1 big-2 big-3\n"), "{notes}");
    assert!(notes.trim_end().ends_with("big-0 -- quire health"), "{notes}");
    Ok(())
}
