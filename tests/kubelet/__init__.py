"""Real kubelets on one machine.

    server = archives.etched(Path("target/debug/etched"))    # or a release's image
    with Lab() as lab:
        node = lab.boot(1, *archives.kubernetes(), archives.etcd(), server)
        cluster.init(node, archives.etcd())
        cluster.start_services(node)
        node.kubectl("apply", "--filename=-", text=manifest)
        with Writer(node, ["http://10.96.0.20:2379"]) as writer:
            node.kubectl("rollout", "restart", "statefulset/etched")
            node.kubectl("rollout", "status", "statefulset/etched")
        writer.check()

Needs root on x86-64 Debian with cgroup v1, Go, buildah, curl, iproute2, procps and micromamba.
"""
