"""Installs, updates, scales and removes applications at random, with kubectl or Helm."""

import json
from dataclasses import dataclass
from random import choice, choices, randint, sample

from lib.gateway import Json

from . import manifests
from .api import Api, collection, path_of
from .kubelets import now

KINDS = {"Deployment": 78, "StatefulSet": 8, "DaemonSet": 3, "Job": 7, "CronJob": 4}
APPLICATIONS = 60


@dataclass
class Application:
    parts: list[Json]
    uses_helm: bool
    version: int = 0

    def release(self, version: int) -> Json:
        metadata = self.parts[-1]["metadata"]
        return manifests.helm_release(metadata["name"], metadata["namespace"], version, self.parts)


class Users:
    def __init__(self, kubectl: Api, helm: Api, controller: Api) -> None:
        self.kubectl, self.helm, self.controller = kubectl, helm, controller
        self.namespaces, self.applications = sample(manifests.WORDS, 8), list[Application]()
        for name in self.namespaces:
            kubectl.send("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        kubectl.send("POST", collection(definition := manifests.route_definition()), definition)

    def apply(self, application: Application, parts: list[Json]) -> None:
        api = self.helm if application.uses_helm else self.kubectl
        for part in parts:
            metadata = part["metadata"]
            notes = {"meta.helm.sh/release-name": metadata["name"], "meta.helm.sh/release-namespace": metadata["namespace"]}
            if not application.uses_helm:
                notes = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(part, separators=(",", ":"), sort_keys=True)}
            body = part | {"metadata": metadata | {"annotations": notes}}
            api.merge(path_of(part), body) if application.version else api.send("POST", collection(part), body)
            if part["kind"] == "Route":
                conditions = [{"type": it, "status": "True", "reason": it, "lastTransitionTime": now()} for it in ["Accepted", "ResolvedRefs"]]
                self.controller.merge(f"{path_of(part)}/status", {"status": {"conditions": conditions}})
        application.version += 1
        if application.uses_helm:
            api.send("POST", collection(release := application.release(application.version)), release)

    def install(self, kind: str = "") -> None:
        kind = kind or choices(list(KINDS), list(KINDS.values()))[0]
        application = Application(manifests.application(manifests.phrase("-"), choice(self.namespaces), kind), manifests.chance(0.4))
        self.apply(application, application.parts)
        self.applications.append(application)

    def remove(self, application: Application) -> None:
        self.applications.remove(application)
        releases = [application.release(version + 1) for version in range(application.version) if application.uses_helm]
        for part in application.parts + releases:
            self.kubectl.send("DELETE", f"{path_of(part)}?propagationPolicy=Background")

    def act(self) -> None:
        action = choices(["install", "roll", "scale", "configure", "rotate", "run"], [4, 5, 3, 2, 1, 1])[0]
        if action == "run":
            return self.install("Job")
        if action == "install" or len(self.applications) < APPLICATIONS // 2:
            if len(self.applications) >= APPLICATIONS:
                self.remove(choice(self.applications))
            return self.install()
        application = choice(self.applications)
        config_map, secret, *_, workload = application.parts
        if action == "roll" and workload["apiVersion"] == "apps/v1":
            template = workload["spec"]["template"]
            main = template["spec"]["containers"][0]
            main["image"] = manifests.new_image(main["image"].split(":")[0])
            template["metadata"]["annotations"]["checksum/config"] = manifests.digits(64)
            self.apply(application, [workload])
        elif action == "scale" and "replicas" in workload["spec"]:
            workload["spec"]["replicas"] = max(1, workload["spec"]["replicas"] + randint(-3, 4))
            self.controller.merge(f"{path_of(workload)}/scale", {"spec": {"replicas": workload["spec"]["replicas"]}})
        elif action == "rotate":
            secret["data"] = manifests.secret_data()
            self.apply(application, [secret])
        else:
            config_map["data"]["settings.yaml"] += f"{manifests.phrase('-')}: {manifests.setting()}\n"
            self.apply(application, [config_map])
