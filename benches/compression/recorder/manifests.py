"""Random manifests, so that no two applications are alike."""

import base64
import gzip
import json
import random
import uuid
from random import choice, randint, randrange, sample

from lib.gateway import Json

WORDS = """account admin alert analytics api archive asset audience audit auth backend backup basket batch billing broker
    bucket buffer cache campaign cart catalog channel checkout client cluster compress connection consumer content coupon
    customer database deadline delivery device digest discovery dispatch document domain driver edge email endpoint engine
    export feature feed filter flush forecast fraud frontend gateway graph grpc history host identity idle image import
    index ingest interval inventory invoice issuer kafka ledger level limit listen locale log loyalty max media metrics min
    mode model notify offer order origin partner payment policy pool port postgres price primary profile proxy push query
    queue quota ranking rate redis refund region render replica report retry review risk router sample scheduler schema
    search session shard shipping size socket stock storage stream sync tax tenant thread timeout token topic trace upload
    upstream user vendor video wallet warehouse webhook window worker""".split()


def chance(probability: float) -> bool:
    return random.random() < probability


def digits(count: int) -> str:
    return random.randbytes(count).hex()[:count]


def phrase(separator: str, least: int = 2, most: int = 3) -> str:
    return separator.join(sample(WORDS, randint(least, most)))


def setting() -> str:
    address = f"https://{phrase('-')}.{choice(WORDS)}.svc:{randrange(1024, 10000)}/{phrase('/', 1, 2)}"
    return choice([str(randrange(5000)), "true", "false", f"{randrange(1, 300)}s", phrase("-", 1), address, address,
                   f"/var/lib/{phrase('/')}", digits(choice([8, 20, 32])), str(uuid.uuid4())])


def new_image(repository: str) -> str:
    return f"{repository}:" + choice([f"v{randrange(5)}.{randrange(40)}.{randrange(12)}", f"main-{digits(7)}", digits(40)])


def container(name: str, application: str, volumes: list[Json], most_variables: int) -> Json:
    port = randrange(1024, 10000)
    variables: list[Json] = [{"name": it, "value": setting()} for it in {phrase("_").upper() for _ in range(randint(0, most_variables))}]
    variables += [{"name": f"POD_{field.split('.')[1].upper()}", "valueFrom": {"fieldRef": {"fieldPath": field}}}
                  for field in sample(["metadata.name", "metadata.namespace", "status.podIP", "spec.nodeName"], randint(0, 3))]
    variables += [{"name": f"{word.upper()}_PASSWORD", "valueFrom": {"secretKeyRef": {"name": application, "key": word}}}
                  for word in sample(WORDS, randint(0, 2))]
    memory = choice([64, 128, 256, 384, 512, 1024])
    result: Json = {
        "name": name, "image": new_image(f"registry.example.com/{phrase('/', 1, 2)}/{name}"), "env": variables,
        "args": [f"--{phrase('-')}={setting()}" for _ in range(choice([0, 0, 1, 3, 8]))],
        "ports": [{"name": it, "containerPort": port + i} for i, it in enumerate(sample(["http", "grpc", "metrics"], randint(0, 2)))],
        "resources": {"requests": {"cpu": f"{randint(1, 30) * 10}m", "memory": f"{memory}Mi"}, "limits": {"memory": f"{2 * memory}Mi"}},
        "volumeMounts": [{"name": it["name"], "mountPath": f"/{choice(['etc', 'var/run', 'opt'])}/{it['name']}", "readOnly": chance(0.5)}
                         for it in volumes if chance(0.7)]}
    for probe in sample(["livenessProbe", "readinessProbe", "startupProbe"], randint(0, 3)):
        action = choice([{"httpGet": {"path": choice(["/healthz", "/ready", f"/{phrase('/')}"]), "port": port}}, {"tcpSocket": {"port": port}}])
        result[probe] = action | {"periodSeconds": randint(2, 30), "initialDelaySeconds": randrange(60)}
    if chance(0.5):
        result["securityContext"] = {"allowPrivilegeEscalation": False, "runAsUser": randrange(1000, 65535), "capabilities": {"drop": ["ALL"]}}
    return result


SIDECARS = [container(name, name, [], 14) for name in ["mesh-proxy", "log-shipper", "secrets-agent"]]


def pod_template(name: str, labels: dict[str, str]) -> Json:
    sources = [{"configMap": {"name": name}}, {"secret": {"secretName": name}}, {"emptyDir": {}}, {"emptyDir": {"medium": "Memory"}}]
    volumes = [{"name": it} | choice(sources) for it in sample(WORDS, randint(0, 5))]
    containers = [container(name, name, volumes, 30)] + [container(it, name, volumes, 8) for it in sample(WORDS, choice([0, 0, 0, 1, 2]))]
    spec: Json = {"containers": containers + [it for it in SIDECARS if chance(0.15)], "volumes": volumes,
                  "terminationGracePeriodSeconds": choice([30, 30, 45, 120])}
    if chance(0.25):
        spec["initContainers"] = [{key: it for key, it in container(f"init-{choice(WORDS)}", name, volumes, 6).items() if "Probe" not in key}]
    if chance(0.4):
        spec["topologySpreadConstraints"] = [{"topologyKey": "topology.kubernetes.io/zone", "maxSkew": randint(1, 3),
                                              "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": {"matchLabels": labels}}]
    if chance(0.3):
        spec["tolerations"] = [{"key": f"example.com/{phrase('-')}", "operator": "Exists", "effect": "NoSchedule"}]
    annotations = {f"{choice(WORDS)}.example.com/{phrase('-')}": setting() for _ in range(randint(0, 4))}
    return {"metadata": {"labels": labels, "annotations": annotations | {"checksum/config": digits(64)}}, "spec": spec}


def labels_of(name: str) -> dict[str, str]:
    if chance(0.4):
        return {"app": name} | {it: phrase("-", 1, 2) for it in sample(["team", "tier", "track", "owner"], randint(0, 3))}
    version = f"{randrange(9)}.{randrange(30)}.{randrange(9)}"
    common = {"name": name, "instance": f"{name}-{choice(WORDS)}", "version": version, "part-of": choice(WORDS), "managed-by": "Helm"}
    return {f"app.kubernetes.io/{key}": value for key, value in common.items()} | {"helm.sh/chart": f"{name}-{version}"}


def configuration() -> dict[str, str]:
    sections = [f"{phrase('-')}:\n" + "".join(f"  {phrase('_')}: {setting()}\n" for _ in range(randint(1, 9)))
                for _ in range(choice([1, 2, 4, 10, 30]))]
    return {"settings.yaml": "".join(sections)}


def secret_data() -> dict[str, str]:
    return {it: base64.b64encode(random.randbytes(choice([16, 32, 64, 1200, 2400]))).decode() for it in sample(WORDS, randint(1, 4))}


def helm_release(name: str, namespace: str, version: int, manifests: list[Json]) -> Json:
    """Helm keeps each release in a secret, compressed with gzip and encoded twice."""
    release = base64.b64encode(base64.b64encode(gzip.compress(json.dumps(manifests, indent=2).encode()))).decode()
    labels = {"name": name, "owner": "helm", "status": "deployed", "version": str(version)}
    return {"apiVersion": "v1", "kind": "Secret", "type": "helm.sh/release.v1", "data": {"release": release},
            "metadata": {"name": f"sh.helm.release.v1.{name}.v{version}", "namespace": namespace, "labels": labels}}


def application(name: str, namespace: str, kind: str) -> list[Json]:
    """The last manifest is the workload."""
    labels = labels_of(name)

    def manifest(version: str, kind: str, **fields: object) -> Json:
        return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace, "labels": labels}} | fields

    template = pod_template(name, labels)
    manifests = [manifest("v1", "ConfigMap", data=configuration()), manifest("v1", "Secret", data=secret_data())]
    if kind in ("Job", "CronJob"):
        template["spec"]["restartPolicy"] = "Never"
        job = {"template": template, "completions": randint(1, 4), "parallelism": 2, "ttlSecondsAfterFinished": randint(60, 400)}
        spec = job if kind == "Job" else {"schedule": f"*/{randint(2, 5)} * * * *", "jobTemplate": {"spec": job}}
        return [*manifests, manifest("batch/v1", kind, spec=spec)]
    if chance(0.8):
        manifests.append(manifest("v1", "Service", spec={"selector": labels, "ports": [{"port": 80, "targetPort": randrange(1024, 10000)}]}))
    if chance(0.4):
        rules = [{"prefix": f"/{phrase('/')}", "backend": name, "weight": randrange(100), "timeout": f"{randrange(60)}s"} for _ in range(randint(1, 8))]
        manifests.append(manifest("example.com/v1", "Route", spec={"hostnames": [f"{phrase('-')}.example.com"], "rules": rules}))
    replicas = {} if kind == "DaemonSet" else {"replicas": choice([1, 1, 2, 2, 3, 3, 4, 6, 8, 16])}
    return [*manifests, manifest("apps/v1", kind, spec={"selector": {"matchLabels": labels}, "template": template} | replicas)]


def route_definition() -> Json:
    anything = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}, "schema": {"openAPIV3Schema": anything}}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "routes.example.com"},
            "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "routes", "kind": "Route"}, "versions": [version]}}
