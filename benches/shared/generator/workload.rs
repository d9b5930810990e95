//! A workload: the template from which its pods are made.

use super::message::Message;
use super::random::Random;

const NAMESPACES: u64 = 100;
/// The managed fields of a probe.
const PROBE_FIELDS: &str = r#"":{".":{},"f:failureThreshold":{},"f:httpGet":{".":{},"f:path":{},"f:port":{},"f:scheme":{}},"f:initialDelaySeconds":{},"f:periodSeconds":{},"f:successThreshold":{},"f:timeoutSeconds":{}},"#;
/// The field numbers and names of a container's probes.
const PROBES: [(u64, &str); 3] = [(10, "livenessProbe"), (11, "readinessProbe"), (22, "startupProbe")];

/// The numbers of containers from which each workload picks one.
pub type Shape = &'static [u64];
/// Pods of 4 to 20 kB, and 9 kB on average.
pub const TYPICAL: Shape = &[1, 1, 1, 2, 2, 3, 4];

pub struct Workload {
    pub name: String,
    pub namespace: String,
    /// The hash of the template, which is part of the pods' names.
    pub hash: String,
    /// That of the ReplicaSet.
    pub uid: String,
    pub labels: Vec<(String, String)>,
    pub annotations: Vec<(String, String)>,
    pub containers: Vec<Container>,
    volumes: Vec<&'static str>,
}

pub struct Container {
    pub name: String,
    pub image: String,
    pub image_id: String,
    /// Volumes and their paths.
    mounts: Vec<(&'static str, String)>,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    port: u64,
    /// The path and the period of the first few `PROBES`.
    probes: Vec<(String, u64)>,
    cpu: String,
    memory: String,
}

/// The namespace, name and hash of workload `number`.
pub fn identity(number: u64) -> [String; 3] {
    let mut random = Random::new("name", number);
    let team = random.below(NAMESPACES);
    [Random::new("namespace", team).phrase("-"), random.phrase("-"), random.suffix(10)]
}

impl Workload {
    pub fn new(number: u64, shape: Shape) -> Workload {
        let ([namespace, name, hash], random) = (identity(number), &mut Random::new("workload", number));
        let mut labels = vec![("app.kubernetes.io/name".into(), name.clone())];
        labels.extend(random.several(5, |it| (format!("app.kubernetes.io/{}", it.word()), it.phrase("-"))));
        labels.push(("pod-template-hash".into(), hash.clone()));
        let annotation =
            |it: &mut Random| (format!("{}.example.com/{}", it.word(), it.phrase("-")), it.setting());
        let mut annotations = random.several(4, annotation);
        annotations.push(("checksum/config".into(), random.hex(64)));
        let volumes = random.several(5, Random::word);
        let mut containers = vec![Container::new(random, name.clone(), &volumes, 30)];
        for _ in 1..random.pick(shape) {
            let name = random.phrase("-");
            containers.push(Container::new(random, name, &volumes, 10));
        }
        Workload { name, namespace, hash, uid: random.uid(), labels, annotations, containers, volumes }
    }

    /// Writes a pod's spec. `token` names the volume that admission adds.
    pub fn spec<'a>(&self, spec: &'a mut Message, token: Option<&str>) -> &'a mut Message {
        spec.each(1, &self.volumes, |it, name| {
            let source = if name.len() % 2 == 0 { 6 } else { 19 };
            it.text(1, name).nested(2, |it| it.nested(source, |it| it.text(1, &self.name).number(3, 420)))
        });
        spec.each(1, token, |it, name| {
            it.text(1, name).nested(2, |it| {
                it.nested(26, |it| {
                    let paths = ["token", "kube-root-ca.crt", "ca.crt", "namespace", "metadata.namespace"];
                    it.each(1, paths, |it, path| it.text(1, path)).number(2, 420)
                })
            })
        });
        spec.each(2, &self.containers, |it, container| container.spec(it, token));
        spec.text(3, "Always").number(4, 30).text(6, "ClusterFirst").text(8, "default").text(9, "default");
        spec.number(11, 0).number(12, 0).number(13, 0).text(14, "").text(19, "default-scheduler")
    }

    /// The managed fields of the template.
    pub fn fields(&self) -> String {
        let mut json = String::with_capacity(8192);
        for (opening, pairs) in [
            (r#"{"f:metadata":{"f:annotations":{".":{}"#, &self.annotations),
            (r#"},"f:generateName":{},"f:labels":{".":{}"#, &self.labels),
        ] {
            json.push_str(opening);
            pairs.iter().for_each(|(name, _)| json.extend([r#","f:"#, name, r#"":{}"#]));
        }
        json.extend([r#"},"f:ownerReferences":{".":{},"k:{\"uid\":\""#, &self.uid]);
        json.push_str(r#"\"}":{}}},"f:spec":{"f:containers":{".":{}"#);
        self.containers.iter().for_each(|container| container.fields(&mut json));
        json.push_str(
            r#"},"f:dnsPolicy":{},"f:enableServiceLinks":{},"f:restartPolicy":{},"f:schedulerName":{},"#,
        );
        json.push_str(r#""f:securityContext":{},"f:terminationGracePeriodSeconds":{},"f:volumes":{".":{}"#);
        for name in &self.volumes {
            let source = if name.len() % 2 == 0 { "secret" } else { "configMap" };
            json.extend([r#","k:{\"name\":\""#, name, r#"\"}":{".":{},"f:name":{},"f:"#, source]);
            json.push_str(r#"":{".":{},"f:defaultMode":{},"f:name":{}}}"#);
        }
        json + "}}}"
    }
}

impl Container {
    fn new(random: &mut Random, name: String, volumes: &[&'static str], most_variables: u64) -> Container {
        let repository = format!("registry.example.com/{}/{name}", random.word());
        let digits = random.pick(&[7, 12, 40]);
        let mount = |volume: &&'static str| {
            let folder = random.pick(&[Some("etc"), Some("var/run"), Some("opt"), None])?;
            Some((*volume, format!("/{folder}/{volume}")))
        };
        Container {
            mounts: volumes.iter().filter_map(mount).collect(),
            image: format!("{repository}:{}", random.hex(digits)),
            image_id: format!("{repository}@sha256:{}", random.hex(64)),
            arguments: random.several(5, |it| format!("--{}={}", it.phrase("-"), it.setting())),
            variables: random
                .several(most_variables, |it| (it.phrase("_").to_ascii_uppercase(), it.setting())),
            port: 1024 + random.below(9000),
            probes: random.several(3, |it| (format!("/{}", it.word()), 2 + it.below(30))),
            cpu: format!("{}0m", 1 + random.below(30)),
            memory: format!("{}Mi", 64 << random.below(6)),
            name,
        }
    }

    pub fn resources<'a>(&self, message: &'a mut Message) -> &'a mut Message {
        let amounts = [(1, "memory", &self.memory), (2, "cpu", &self.cpu), (2, "memory", &self.memory)];
        amounts.into_iter().fold(message, |it, (field, name, amount)| {
            it.nested(field, |it| it.text(1, name).nested(2, |it| it.text(1, amount)))
        })
    }

    fn spec<'a>(&self, spec: &'a mut Message, token: Option<&str>) -> &'a mut Message {
        spec.text(1, &self.name).text(2, &self.image);
        for argument in &self.arguments {
            spec.text(4, argument);
        }
        spec.nested(6, |it| it.text(1, "http").number(2, 0).number(3, self.port).text(4, "TCP").text(5, ""));
        spec.pairs(7, &self.variables).nested(8, |it| self.resources(it));
        spec.each(9, self.mounts_with(token), |it, (name, path)| {
            it.text(1, name).number(2, 1).text(3, path).text(4, "").text(6, "")
        });
        for ((field, _), (path, period)) in PROBES.into_iter().zip(&self.probes) {
            spec.nested(field, |probe| {
                probe
                    .nested(1, |it| it.nested(2, |it| it.text(1, path).number(2, self.port).text(4, "HTTP")));
                probe.number(2, 2 * period).number(3, 1).number(4, *period).number(5, 1).number(6, 3)
            });
        }
        spec.text(13, "/dev/termination-log")
            .text(14, "IfNotPresent")
            .number(16, 0)
            .number(17, 0)
            .text(20, "File")
    }

    pub fn mounts_with<'a>(&'a self, token: Option<&'a str>) -> impl Iterator<Item = (&'a str, &'a str)> {
        let own = self.mounts.iter().map(|(name, path)| (*name, path.as_str()));
        own.chain(token.map(|name| (name, "/var/run/secrets/kubernetes.io/serviceaccount")))
    }

    fn fields(&self, json: &mut String) {
        json.extend([r#","k:{\"name\":\""#, &self.name, r#"\"}":{".":{},"f:args":{},"f:env":{".":{}"#]);
        for (name, _) in &self.variables {
            json.extend([r#","k:{\"name\":\""#, name, r#"\"}":{".":{},"f:name":{},"f:value":{}}"#]);
        }
        json.push_str(r#"},"f:image":{},"f:imagePullPolicy":{},"f:name":{},"f:ports":{".":{},"#);
        json.extend([r#""k:{\"containerPort\":"#, &self.port.to_string(), r#",\"protocol\":\"TCP\"}":"#]);
        json.push_str(r#"{".":{},"f:containerPort":{},"f:name":{},"f:protocol":{}}},"#);
        PROBES[..self.probes.len()].iter().for_each(|(_, name)| json.extend([r#""f:"#, name, PROBE_FIELDS]));
        json.push_str(r#""f:resources":{".":{},"f:limits":{".":{},"f:memory":{}},"#);
        json.push_str(r#""f:requests":{".":{},"f:cpu":{},"f:memory":{}}},"f:terminationMessagePath":{},"#);
        json.push_str(r#""f:terminationMessagePolicy":{},"f:volumeMounts":{".":{}"#);
        for (_, path) in &self.mounts {
            json.extend([r#","k:{\"mountPath\":\""#, path]);
            json.push_str(r#"\"}":{".":{},"f:mountPath":{},"f:name":{},"f:readOnly":{}}"#);
        }
        json.push_str("}}");
    }
}
