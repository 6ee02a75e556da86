# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Types the Kubernetes pages of the manual in a real cluster, while a Python agent saves.

Run with `make suite NAME=kubernetes`.
"""

import json
import re
import ssl

import pytest
from build import OLD_VERSION, PREVIOUS_VERSION, REGISTRY
from harness import NAMESPACE, RESTRICTED, Release, Shell, eventually, manual
from langgraph_images import EXAMPLE
from servers import Servers, Users

POD_NAMES = [f"hawser-{i}.hawser-nodes.{NAMESPACE}.svc" for i in range(3)]


def install_release(site, built, version):
    site.reset()
    site.shell.type(manual("Install")[0], PATH=f"{built}/{version}/bin:{site.shell.env['PATH']}")
    site.restrict()
    values = f"image.repository={REGISTRY}/hawser,image.tag={version},tls.secretName=hawser-tls"
    site.shell.type(f"helm install hawser {built}/{version}/deploy/hawser --set {values} --wait\n")


def test_upgrade_old(shared_site, built):
    site, shell = shared_site, shared_site.shell
    install_release(site, built, OLD_VERSION)
    shell.run("echo kept | kubectl exec -i hawser-0 -- hawser state save crew/old")
    before = site.release.ask("cluster status")
    # A rolling upgrade stops at its first pod, and the old nodes keep serving.
    (rolling,) = manual("Upgrade")
    shell.refused(rolling.replace("15m", "1m --set settings.HAWSER_HOLD_UPGRADE=manual"))
    assert site.release.ask("cluster status")["feature_level"] == before["feature_level"]
    shell.type(*manual("Upgrade an old cluster"))
    site.release.await_health(3)
    after = site.release.ask("cluster status")
    assert after["cluster_id"] == before["cluster_id"]
    assert after["feature_level"] > before["feature_level"]
    assert shell.run("kubectl exec hawser-2 -- hawser state restore crew/old").strip() == "kept"


def test_upgrade(shared_site, watched, built):
    site, shell = shared_site, shared_site.shell
    install_release(site, built, PREVIOUS_VERSION)
    shell.type(*manual("Connect an agent"))
    before = site.release.ask("cluster status")
    with watched():
        site.size = 3
        shell.type(*manual("Upgrade"))
        shell.type("helm test hawser --logs\n")
    site.size = 0  # the other scenarios need a new installation
    after = site.release.ask("cluster status")
    assert after["cluster_id"] == before["cluster_id"]
    assert after["feature_level"] > max(member["feature_level"] for member in before["members"])


def test_install(site, watched):
    with watched():
        assert f"HAWSER_URL=https://hawser.{NAMESPACE}.svc:7480" in site.notes
        assert "saved and restored through" in site.notes
        for host in ("hawser", f"hawser.{NAMESPACE}.svc.cluster.local", POD_NAMES[2]):
            site.saver.python(
                "import hawserdb; "
                f"hawserdb.Hawser('https://{host}:7480').agent('crew/new-client').show()"
            )
        # The PodMonitor scrapes a pod's IP address, without TLS and without a token.
        address = site.release.pods()["hawser-0"]["status"]["podIP"]
        metrics = site.saver.python(
            "import urllib.request as r; "
            f"print(r.urlopen('http://{address}:7480/metrics').read().decode())"
        )
        assert "\nhawser_ready 1" in metrics
        assert "WARN" not in "".join(
            line
            for line in site.shell.run("kubectl logs hawser-0").splitlines()
            if "secret" in line
        )


def test_example(site, watched):
    def ask(count):
        request = "r.urlopen('http://support-web/ask/alice', b'Where is my parcel?', 60).read()"
        return site.saver.python(
            f"import urllib.request as r\nfor _ in range({count}): "
            f"print({request}.decode().split('.')[0])"
        )

    with watched():
        site.shell.type(*manual("Run the example agents"))
        site.shell.run("kubectl rollout status deployment/support-desk")
        desks = site.shell.json("kubectl get pods -l app=support-desk")["items"]
        assert len({pod["spec"]["nodeName"] for pod in desks}) == 2
        # The cluster recognises repeated saves only among an agent's newest 64 versions.
        numbers = ask(70).split()
        for _ in range(3):
            site.shell.run("kubectl exec hawser-0 -- hawser cluster transfer")
            numbers += ask(5).split()
        assert numbers == [str(n) for n in range(1, 86)]
        site.shell.run("kubectl delete -f deploy/agents.yaml")


def test_supervisor(site, watched):
    shell, manifests = site.shell, "deploy/kubernetes/supervisor/manifests.yaml"

    def image():
        deployment = shell.json("kubectl get deployment supervised")
        return deployment["spec"]["template"]["spec"]["containers"][0]["image"]

    def check_return():
        records = site.release.ask("agent decisions crew/supervised")
        actions = [record["last"]["action"] for record in records]
        assert "redeploy" in actions, shell.run("kubectl logs deployment/supervisor")
        assert image() == good

    with watched():
        shell.run(f"kubectl apply -f {manifests}")
        shell.run("kubectl rollout status deployment/supervised deployment/supervisor")
        good = image()
        # This program does not know the container's arguments, and exits at once.
        shell.run("kubectl set image deployment/supervised supervised=$REGISTRY/supervisor:1")
        eventually(check_return)
        shell.run("kubectl rollout status deployment/supervised")
        shell.run(f"kubectl delete -f {manifests}")


def test_langgraph(site, watched, results, tmp_path):
    shell = Shell(tmp_path, {**site.shell.env, "HAWSER": str(site.shell.directory)})
    servers, users = Servers(shell), Users(shell)
    # With a long TTL, a pause of a busy host repeats no step.
    manifests = (EXAMPLE / "kubernetes.yaml").read_text()
    (tmp_path / "kubernetes.yaml").write_text(manifests.replace("args: [", "args: [--ttl=30, "))
    _push, start = manual("Start in Kubernetes")
    with watched():
        shell.type(*manual("Set the secrets"), start)
        users.start()
        old_logs = servers.replace(*manual("Deploy in Kubernetes"))
        results.append(f"{'test_langgraph users':<42}{users.finish()}")

        assert list(servers.restarts().values()) == [0, 0]
        for log in old_logs:
            assert "Finished server process" in log
        logs = "".join(old_logs + servers.logs())
        assert not re.findall(".*(?:WARNING|ERROR).*", logs)
        # The servers have executed each step of the long run once.
        steps = sorted(int(step) for step in re.findall(r"^step (-?\d+)$", logs, re.MULTILINE))
        assert steps == list(range(steps[0], steps[-1] + 1))
        shell.run("kubectl delete -f kubernetes.yaml && kubectl delete pod users")


def test_restart(site, watched):
    before = site.release.processes()
    with watched():
        site.shell.type(*manual("Restart"))
    assert not set(before.values()) & set(site.release.processes().values())


def test_drain(site, watched):
    shell = site.shell
    agent = shell.json("kubectl get pods -l app=crew")["items"][0]["spec"]["nodeName"]
    machines = {name: pod["spec"]["nodeName"] for name, pod in site.release.pods().items()}
    drained, second = [name for name in machines if machines[name] != agent][:2]
    drain, uncordon = manual("Drain a machine")
    with watched():
        try:
            shell.type(drain, MACHINE=machines[drained])
            # The volume is local, so the node stays down.
            report = json.loads(
                shell.attempt(f"kubectl exec {second} -- hawser doctor -o json").stdout
            )
            assert sum(node["answers"] for node in report["nodes"]) == site.size - 1
            assert drained in shell.refused(f"kubectl exec {second} -- hawser doctor")
            evict = (
                f"kubectl drain {machines[second]} --pod-selector app.kubernetes.io/name=hawser "
                "--delete-emptydir-data"
            )
            assert "disruption budget" in shell.refused(evict + " --timeout 20s")
        finally:
            shell.run(uncordon, MACHINE=machines[second])
            shell.type(uncordon, MACHINE=machines[drained])


def test_rotate_secret(site, watched):
    def check_switched():
        for name in site.release.pods():
            assert "the cluster secret has changed" in site.shell.run(f"kubectl logs {name}")

    before, old = site.release.processes(), (site.shell.directory / "keys/secret").read_text()
    with watched():
        site.shell.type(*manual("Rotate the cluster secret"))
        eventually(check_switched)
        assert site.release.processes() == before
        assert old.strip() not in (site.shell.directory / "keys/secret").read_text()
        # The next process has only the new secret.
        site.shell.run("kubectl delete pod hawser-2")


def test_renew_certificate(site, watched):
    def check_served():
        for name in POD_NAMES:
            served = site.saver.python(
                f"import ssl; print(ssl.get_server_certificate(('{name}', 7480)))"
            )
            assert ssl.PEM_cert_to_DER_cert(served) == ssl.PEM_cert_to_DER_cert(file.read_text())

    file = site.shell.directory / "keys/node.pem"
    before, old = site.release.processes(), file.read_text()
    with watched():
        site.shell.type(*manual("Renew the certificate"))
        assert file.read_text() != old
        eventually(check_served)
    assert site.release.processes() == before


def test_pod_identity(site, watched):
    def check_one_pod() -> None:
        assert len(shell.json("kubectl get pods -l app=crew")["items"]) == 1

    shell, uri = site.shell, f"spiffe://cluster.local/ns/{NAMESPACE}/sa/crew"
    issue = "openssl req -x509 -newkey rsa:2048 -nodes -days 1"
    shell.run(f"{issue} -subj /CN=issuer -keyout client-ca.key -out client-ca.pem")
    shell.run(
        f"{issue} -subj /O=crew -keyout crew.key -out crew.pem "
        "-CA client-ca.pem -CAkey client-ca.key -addext basicConstraints=CA:FALSE "
        f"-addext extendedKeyUsage=clientAuth -addext subjectAltName=URI:{uri}"
    )
    shell.run("kubectl create secret tls crew-identity --cert crew.pem --key crew.key")
    trust, switch = manual("Use certificates as the pods' identity")
    with watched():
        shell.type(trust)
    site.size = 0  # the other scenarios need an agent that uses its token
    shell.type(switch)
    eventually(check_one_pod)
    site.saver.await_progress()
    program = "import hawserdb; hawserdb.Hawser().agent('other').show()"
    assert uri in shell.refused(f'kubectl exec deployment/crew -- python -c "{program}"')


def test_enlarge(site, watched):
    shell = site.shell
    # Kubernetes then accepts the larger claims. The test does not need a driver that resizes them.
    storage_class = shell.json("kubectl get pvc data-hawser-0")["spec"]["storageClassName"]
    shell.run(
        f"kubectl patch storageclass {storage_class} -p "
        f"'{json.dumps({'allowVolumeExpansion': True})}'"
    )
    with watched():
        assert "Enlarge the volumes" in shell.refused(
            "helm upgrade hawser deploy/hawser --reuse-values --set storage.size=40Gi"
        )
        shell.run(
            "helm upgrade hawser deploy/hawser --reuse-values --set "
            "storage.size=20480Mi --dry-run=server"
        )
        shell.type(*manual("Enlarge the volumes"))
    claims = [
        shell.json("kubectl get pvc data-hawser-2"),
        *shell.json("kubectl get sts hawser")["spec"]["volumeClaimTemplates"],
    ]
    assert [claim["spec"]["resources"]["requests"]["storage"] for claim in claims] == [
        "40Gi",
        "40Gi",
    ]


def test_backup(site, watched):
    shell, copy = site.shell, Release(site.shell, "copy")
    overrides = json.dumps(
        {"spec": {"containers": [{"name": "bucket", "securityContext": RESTRICTED}]}}
    )
    shell.run(
        f"kubectl run bucket --image {REGISTRY}/bucket:1 --port 9000 --expose --override-type "
        f"strategic --overrides '{overrides}'"
    )
    endpoint = "?endpoint=http://bucket:9000"
    variables = {
        "BUCKET": "s3://backups/hawser" + endpoint,
        "AWS_ACCESS_KEY_ID": "id",
        "AWS_SECRET_ACCESS_KEY": "key",
    }
    schedule, now = manual("Back up")
    with watched():
        shell.type(schedule, **variables)
        site.release.await_health(site.size)
        archived = site.saver.acknowledged()
        shell.type(now)
    with watched("restore"):
        newest = site.release.ask("backup list")[0]
        variables["ARCHIVE"] = f"s3://backups/hawser/{newest['name']}{endpoint}"
        assert "0 added, 0 removed, 0 changed" in shell.type(
            *manual("Restore into a new release"), **variables
        )
        copy.await_health(3)
        # The agent's token is part of the archive.
        shell.run(
            'kubectl exec -i deployment/crew -- python -c \'open("/dev/shm/ca", '
            '"w").write(open(0).read())\' <copy-keys/ca.pem'
        )
        settings = (
            f"import os; os.environ.update(HAWSER_URL='https://copy.{NAMESPACE}.svc:7480', "
            "HAWSER_TLS_CA='/dev/shm/ca')"
        )
        restored = json.loads(
            site.saver.python(f"{settings}; import saver; saver.print_versions()")
        )
        assert archived <= {tuple(version) for version in restored}
        # The new release wrote no archive while it was empty.
        for archive in copy.ask("backup list"):
            if archive["complete"] and archive["cluster"] != newest["cluster"]:
                assert archive["size"] > newest["size"] / 2, archive
        shell.run(
            "helm uninstall copy --wait && kubectl delete pvc -l app.kubernetes.io/instance=copy"
        )


def test_scale(site, watched):
    shell = site.shell
    machines = [
        node for node in shell.json("kubectl get nodes")["items"] if not node["spec"].get("taints")
    ]
    assert len(machines) >= 5, "this scenario needs five machines that accept pods"
    before = site.release.processes()
    (grow,), (shrink,) = manual("Add nodes"), manual("Remove nodes")
    *remove, lower, delete_volumes = shrink.splitlines(keepends=True)
    with watched("3 to 5"):
        site.size = 5
        shell.type(grow)
    with watched("5 to 3"):
        shell.type(f"if {lower.strip()}; then exit 1; fi\n")
        assert "hawser cluster remove hawser-4" in shell.run(
            "kubectl logs job/hawser-all-nodes-ready --all-containers"
        )
        site.release.await_health(5)
        site.size = 3
        shell.type(*remove, lower)
        assert "delete pvc data-hawser-3 data-hawser-4" in shell.refused(grow)
        shell.type(delete_volumes)
    with watched("3 to 5 again"):
        site.size = 5
        shell.type(grow)
    assert before.items() <= site.release.processes().items()


def test_lost_volume(site, watched):
    def member_ids():
        return {member["id"] for member in site.release.ask("cluster members")}

    before = member_ids()
    with watched():
        site.shell.type(*manual("Replace a lost volume"))
    assert [member[:9] for member in member_ids() - before] == ["hawser-1-"]


def test_lost_majority(site, watched):
    shell, before = site.shell, site.release.ask("cluster status")
    victims = [f"hawser-{i}" for i in range(site.size // 2, site.size)]
    inspect, recover, start = manual("Recover from a lost majority")

    def check_applied():
        status = site.release.ask(f"cluster status --endpoints {POD_NAMES[0]}:7420")
        assert status["applied_index"] >= committed

    def check_diagnosis():
        assert "majority-lost" in shell.refused("kubectl exec hawser-0 -- hawser doctor")

    with watched(is_planned=False):
        # hawser-0 has these saves, so the recovery must keep them.
        safe = site.saver.acknowledged()
        committed = max(
            site.release.ask("cluster status", name)["commit_index"] for name in site.release.pods()
        )
        eventually(check_applied)
        shell.run(f"kubectl delete pvc --wait=false {' '.join('data-' + name for name in victims)}")
        shell.run(f"kubectl delete pod {' '.join(victims)} --grace-period 1")
        eventually(check_diagnosis)
        assert "LAST ENTRY" in shell.type(inspect)
        at_risk = site.saver.acknowledged() - safe
        if re.search("lost: (possibly|at least)", shell.type(recover)):
            site.saver.announced_losses |= at_risk
        shell.type(start)
    assert site.release.ask("cluster status")["cluster_id"] != before["cluster_id"]


def test_uninstall(site, watched):
    shell = site.shell
    uninstall, delete_data = manual("Uninstall")
    shell.run("helm get values hawser -o yaml >values.yaml")
    with watched("and install again", is_planned=False):
        shell.type(uninstall)
        kinds = "all,configmap,networkpolicy,pdb"
        remaining = shell.run(f"kubectl get {kinds} -l app.kubernetes.io/instance=hawser -o name")
        assert remaining == ""
        shell.type("helm install hawser deploy/hawser -f values.yaml --wait\n")
    site.size = 0
    shell.type(uninstall, delete_data)


@pytest.mark.parametrize("initial", [3, 1])
def test_laptop(shared_site, initial):
    shell, release = shared_site.shell, Release(shared_site.shell, "laptop")
    shared_site.reset()
    shell.type(manual("Install")[0])
    machine = next(
        node for node in shell.json("kubectl get nodes")["items"] if not node["spec"].get("taints")
    )
    selector = json.dumps(
        {"kubernetes.io/hostname": machine["metadata"]["labels"]["kubernetes.io/hostname"]}
    )
    (install,) = manual("On a laptop")
    shell.type(
        f"{install.rstrip()} --set-json 'nodeSelector={selector}' --set replicas={initial}\n"
    )
    if initial == 1:
        shell.type("helm upgrade laptop deploy/hawser --reuse-values --set replicas=3 --wait\n")
    release.await_health(3)
    shell.type("helm test laptop --logs\n")

    def check_no_job():
        assert shell.run("kubectl get jobs -o name") == ""

    # Uninstalling also removes the job of a rejected upgrade.
    shell.refused("helm upgrade laptop deploy/hawser --reuse-values --set replicas=1")
    shell.run("kubectl get job laptop-all-nodes-ready && helm uninstall laptop")
    eventually(check_no_job)
