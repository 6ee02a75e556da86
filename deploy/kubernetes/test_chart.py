# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Renders the chart with the helm in PATH, and checks the result. Needs no cluster."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from langgraph_images import EXAMPLE

HERE = Path(__file__).parent
CHART = HERE.parent / "hawser"
SELECTOR = {"app.kubernetes.io/name": "hawser", "app.kubernetes.io/instance": "hawser"}
TLS = {"tls": {"secretName": "hawser-tls"}}
ZONES = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "zone", "operator": "Exists"}]}]}

VALUES_OF_0_2_0 = {
    "replicas": 5,
    "secretName": "own",
    "image": {"repository": "registry.example/hawser", "tag": "0.2.0", "pullSecrets": ["registry"]},
    "storage": {"className": "fast", "size": "50Gi"},
    "nodeSelector": {"disk": "ssd"},
    "priorityClassName": "high",
    "serviceAccount": {"create": True, "annotations": {"team": "ai"}},
    "networkPolicy": {"clients": [{"podSelector": {"matchLabels": {"app": "crew"}}}]},
    "settings": {"HAWSER_MIN_FREE_DISK": 1000000000, "HAWSER_BACKUP_TO": "/backups"},
    "extraEnv": [
        {
            "name": "AWS_ACCESS_KEY_ID",
            "valueFrom": {"secretKeyRef": {"name": "bucket", "key": "id"}},
        }
    ],
    "extraVolumes": [
        {"name": "backups", "persistentVolumeClaim": {"claimName": "archives"}},
        {"name": "tmp", "emptyDir": {}},
    ],
    "extraVolumeMounts": [
        {"name": "backups", "mountPath": "/backups"},
        {"name": "tmp", "mountPath": "/tmp/"},
    ],
}
NEWER_VALUES = {
    "fullnameOverride": "store",
    "image": {"digest": "sha256:" + "a" * 64},
    "commonLabels": {"team": "ai", "app.kubernetes.io/name": "other"},
    "podLabels": {"tier": "data"},
    "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": ZONES}},
    "topologySpreadConstraints": [
        {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    ],
    "podSecurityContext": {"runAsUser": None, "fsGroup": 1000},
    "initContainers": [{"name": "first", "image": "registry.example/first:1"}],
    "service": {
        "type": "LoadBalancer",
        "annotations": {"a": "b"},
        "loadBalancerSourceRanges": ["10.0.0.0/8"],
        "extraHosts": ["h.example"],
    },
    "backup": {
        "to": "s3://b/p?region=r&path-style=true",
        "keep": 0,
        "incrementalEvery": "1m",
        "secretName": "bucket",
    },
    "restore": {"from": "s3://b/p/a.hawser?region=r", "continues": True},
}


def helm(*arguments, values, chart=CHART):
    command = ["helm", *arguments, chart, "--values", "-"]
    return subprocess.run(
        command, input=json.dumps(values), capture_output=True, text=True, check=False
    )


def render(values, *options, chart=CHART):
    """Return the resources by "kind/name"."""
    done = helm(
        "template", "--kube-version", "1.33", *options, "hawser", values=TLS | values, chart=chart
    )
    assert done.returncode == 0, done.stderr
    return {
        f"{each['kind']}/{each['metadata']['name']}": each
        for each in yaml.safe_load_all(done.stdout)
        if each
    }


def pod(resource):
    return resource["spec"].get("template", resource)["spec"]


def env(resource):
    variables = pod(resource)["containers"][0]["env"]
    assert len({each["name"] for each in variables}) == len(variables)
    return {each["name"]: each.get("value") for each in variables}


def validate(file):
    subprocess.run(
        [Path(sys.executable).with_name("kubernetes-validate"), "--strict", "--quiet", file],
        check=True,
    )


@pytest.mark.parametrize(
    "values",
    [
        {"tls": {"insecure": True}, "networkPolicy": {"enabled": False}, "replicas": 1},
        VALUES_OF_0_2_0,
        VALUES_OF_0_2_0 | NEWER_VALUES,
        VALUES_OF_0_2_0 | {"recovery": {"from": "hawser-4", "confirm": True}},
    ],
)
def test_resources_match_the_schemas_of_kubernetes(values, tmp_path):
    linted = helm(
        "lint", "--strict", "--kube-version", "1.33", values=TLS | values | {"recovery": {}}
    )
    assert linted.returncode == 0, linted.stdout
    resources = render(values, "--is-upgrade").values()
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(resources))
    validate(tmp_path / "all.yaml")
    for spec in (pod(each) for each in resources if each["kind"] in ("StatefulSet", "Job", "Pod")):
        volumes = [each["name"] for each in spec["volumes"]]
        assert len(set(volumes)) == len(volumes)
        for container in spec["containers"]:
            assert {each["name"] for each in container["volumeMounts"]} <= {*volumes, "data"}
            assert len({Path(each["mountPath"]) for each in container["volumeMounts"]}) == len(
                container["volumeMounts"]
            )


def test_example_agents_match_the_schemas_of_kubernetes():
    validate(HERE.parent / "agents.yaml")


def test_langgraph_servers_match_the_schemas_of_kubernetes():
    validate(EXAMPLE / "kubernetes.yaml")


def test_langgraph_servers_are_not_killed_within_their_grace_period():
    def seconds_to_exit(arguments):
        return int(arguments[arguments.index("--grace") + 1]) + 15

    spec = pod(next(yaml.safe_load_all((EXAMPLE / "kubernetes.yaml").read_text())))
    (server,) = spec["containers"]
    pause = server["lifecycle"]["preStop"]["sleep"]["seconds"]
    assert spec["terminationGracePeriodSeconds"] >= pause + seconds_to_exit(server["args"])
    service = yaml.safe_load((EXAMPLE / "compose.yaml").read_text())["x-server"]
    assert int(service["stop_grace_period"].rstrip("s")) >= seconds_to_exit(service["command"])


def test_reuse_values_from_0_2_0(tmp_path):
    # With --reuse-values, Helm renders the new templates with the defaults of the old chart.
    old = shutil.copytree(CHART, tmp_path / "hawser")
    shutil.copy(HERE / "values-0.2.0.yaml", old / "values.yaml")
    reused, fresh = (
        render(VALUES_OF_0_2_0, "--is-upgrade", chart=old),
        render(VALUES_OF_0_2_0, "--is-upgrade"),
    )
    assert fresh["Service/hawser"]["spec"].pop("type") == "ClusterIP"
    assert reused == fresh


def test_immutable_fields_are_those_of_0_2_0():
    spec = render(NEWER_VALUES | {"fullnameOverride": ""})["StatefulSet/hawser"]["spec"]
    assert (spec["selector"], spec["serviceName"]) == ({"matchLabels": SELECTOR}, "hawser-nodes")
    assert spec["podManagementPolicy"] == "Parallel"
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "20Gi"}}}
    assert spec["volumeClaimTemplates"] == [{"metadata": {"name": "data"}, "spec": claim}]


def test_scaling_restarts_no_node():
    one, *others = (
        render({"replicas": count})["StatefulSet/hawser"]["spec"]["template"] for count in (1, 3, 5)
    )
    assert others == [one, one]


def test_settings_replace_variables_of_the_chart():
    values = {
        "settings": {"HAWSER_HTTP_HOST": "a,b", "HAWSER_NAME": "x"},
        "extraEnv": [{"name": "HAWSER_NAME", "value": "y"}],
    }
    variables = env(render(values)["StatefulSet/hawser"])
    assert (variables["HAWSER_HTTP_HOST"], variables["HAWSER_NAME"]) == ("a,b", "y")
    assert list(variables) == list(env(render({})["StatefulSet/hawser"]))


def test_values_of_0_2_0_reach_the_nodes_but_not_the_check():
    resources = render(VALUES_OF_0_2_0, "--is-upgrade")
    nodes, check = resources["StatefulSet/hawser"], resources["Job/hawser-all-nodes-ready"]
    assert env(nodes)["HAWSER_MIN_FREE_DISK"] == "1000000000"
    assert resources["ServiceAccount/hawser"]["metadata"]["annotations"] == {"team": "ai"}
    # The check runs before the upgrade creates any of these.
    for text in ("serviceAccountName", "AWS_ACCESS_KEY_ID", "archives", "/backups"):
        assert text in json.dumps(nodes)
        assert text not in json.dumps(check)
    assert pod(nodes)["priorityClassName"] == pod(check)["priorityClassName"] == "high"
    assert [each["args"][-1] for each in pod(check)["containers"]] == [
        f"hawser-{i}.hawser-nodes.default.svc:7420" for i in range(5)
    ]


def test_newer_values():
    resources = render(NEWER_VALUES | {"replicas": 5}, "--is-upgrade")
    nodes = resources["StatefulSet/store"]
    spec = pod(nodes)
    assert all(each["metadata"]["name"].startswith("store") for each in resources.values())
    assert all(each["metadata"]["labels"]["team"] == "ai" for each in resources.values())
    assert nodes["spec"]["template"]["metadata"]["labels"] == SELECTOR | {
        "team": "ai",
        "tier": "data",
    }
    assert spec["containers"][0]["image"] == "hawser:latest@sha256:" + "a" * 64
    assert set(spec["affinity"]) == {"nodeAffinity", "podAntiAffinity"}
    assert spec["topologySpreadConstraints"][0]["labelSelector"] == {"matchLabels": SELECTOR}
    assert spec["securityContext"]["fsGroup"] == 1000
    assert spec["securityContext"].get("runAsUser") is None
    assert spec["initContainers"] == NEWER_VALUES["initContainers"]
    assert {"store", "store.default.svc.cluster.local", "h.example"} <= set(
        env(nodes)["HAWSER_HTTP_HOST"].split(",")
    )
    assert (env(nodes)["HAWSER_BACKUP_TO"], env(nodes)["HAWSER_BACKUP_KEEP"]) == (
        NEWER_VALUES["backup"]["to"],
        "0",
    )
    assert env(nodes)["HAWSER_BACKUP_INCREMENTAL_EVERY"] == "1m"
    assert resources["Service/store"]["spec"]["type"] == "LoadBalancer"
    assert resources["ConfigMap/store-members"]["data"]["HAWSER_AWAIT_ARCHIVE"] == "true"
    assert pod(resources["Job/store-restore"])["containers"][0]["args"][-2:] == [
        "--continues",
        "archive",
    ]


def test_only_the_name_without_a_registry_is_never_pulled():
    def policy(**image):
        return pod(render({"image": image})["StatefulSet/hawser"])["containers"][0][
            "imagePullPolicy"
        ]

    assert policy() == "Never"
    assert policy(repository="registry.example/hawser") == "IfNotPresent"
    assert policy(pullPolicy="Always") == "Always"


def test_pods_prefer_separate_zones_and_can_read_their_zone():
    def spec(values):
        return render(values)["StatefulSet/hawser"]["spec"]["template"]["spec"]

    (spread,) = spec({})["topologySpreadConstraints"]
    assert spread["topologyKey"] == "topology.kubernetes.io/zone"
    assert spread["whenUnsatisfiable"] == "ScheduleAnyway"
    assert spread["labelSelector"] == {"matchLabels": SELECTOR}
    assert "topologySpreadConstraints" not in spec({"zones": {"spread": False}})
    env = spec({"zones": {"fromLabel": True}})["containers"][0]["env"]
    (zone,) = (each["valueFrom"] for each in env if each["name"] == "HAWSER_ZONE")
    assert zone["fieldRef"]["fieldPath"] == "metadata.labels['topology.kubernetes.io/zone']"


def test_one_command_promotes_all_nodes_only_with_zones():
    nodes = [f"hawser-{i}" for i in range(5)]

    def groups(**values):
        job = render({"replicas": 5, **values})["Job/hawser-promote"]
        containers = job["spec"]["template"]["spec"]["containers"]
        return [[arg for arg in each["args"] if arg in nodes] for each in containers]

    assert groups() == [[node] for node in nodes]
    assert groups(zones={"fromLabel": True}) == [nodes]
    assert groups(settings={"HAWSER_ZONE": "a"}) == [nodes]
    assert groups(extraEnv=[{"name": "HAWSER_ZONE", "value": "a"}]) == [nodes]


def test_nodes_are_promoted_unless_the_values_set_the_voters():
    assert "Job/hawser-promote" in render({"replicas": 5})
    assert "Job/hawser-promote" not in render({"replicas": 5, "settings": {"HAWSER_VOTERS": 3}})


def test_old_kubernetes_gets_no_sleep_action():
    assert "lifecycle" in pod(render({})["StatefulSet/hawser"])["containers"][0]
    old = pod(render({}, "--kube-version", "1.29")["StatefulSet/hawser"])
    assert "lifecycle" not in old["containers"][0]


def test_network_policy_admits_the_jobs():
    resources = render(VALUES_OF_0_2_0)
    selector = resources["NetworkPolicy/hawser"]["spec"]["ingress"][1]["from"][-1]["podSelector"]
    for labels in (
        resources["Pod/hawser-test"]["metadata"]["labels"],
        resources["Job/hawser-promote"]["spec"]["template"]["metadata"]["labels"],
    ):
        assert selector["matchLabels"].items() <= labels.items()
        assert all(labels[each["key"]] in each["values"] for each in selector["matchExpressions"])


def test_monitoring_as_in_the_manual():
    (values,) = re.findall(
        r"```yaml\n(monitoring:.*?)```", (HERE / "../../docs/kubernetes.md").read_text(), re.DOTALL
    )
    resources = render(yaml.safe_load(values))
    assert resources["PrometheusRule/hawser"]["spec"] == yaml.safe_load(
        (CHART / "files/hawser.rules.yaml").read_text()
    )
    dashboard = resources["ConfigMap/hawser-dashboard"]
    assert json.loads(dashboard["data"]["hawser.json"]) == json.loads(
        (CHART / "files/hawser.dashboard.json").read_text()
    )
    assert dashboard["metadata"]["labels"]["grafana_dashboard"] == "1"
    monitor = resources["PodMonitor/hawser"]
    assert monitor["metadata"]["labels"]["release"] == "prometheus"
    assert monitor["spec"]["selector"] == {"matchLabels": SELECTOR}
    assert {"action": "replace", "targetLabel": "job", "replacement": "hawser"} in monitor["spec"][
        "podMetricsEndpoints"
    ][0]["relabelings"]


@pytest.mark.parametrize(
    "wrong",
    [
        "replicas=five",
        "replicas=2",
        "replicas=9",
        "replica=5",
        "storage.size=20Gb",
        "tls.secretname=hawser-tls",
        "tls.secretName=",
        "extraVolumes[0].name=data",
        "serviceAccount.create=maybe",
        "image.digest=abc",
        "recovery.from=hawser-3",
        "recovery.confirm=true",
    ],
)
def test_wrong_value_is_rejected_by_name(wrong):
    done = helm("template", "--kube-version", "1.33", "--set", wrong, "hawser", values=TLS)
    assert done.returncode != 0
    assert wrong.split("=")[0].split(".")[-1] in done.stderr


@pytest.mark.parametrize(
    ("registry", "policy"), [("registry.example:5000/team/", "IfNotPresent"), ("", "Never")]
)
def test_packed_chart_names_the_image_of_the_release(registry, policy, tmp_path, monkeypatch):
    monkeypatch.setenv("REGISTRY", registry)
    pack = f"import release; release.chart(release.Path({str(tmp_path)!r}))"
    subprocess.run([sys.executable, "-B", "-c", pack], cwd=HERE.parent / "packaging", check=True)
    version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
    resources = render({}, chart=tmp_path / f"hawser-{version}.tgz")
    container = pod(resources["StatefulSet/hawser"])["containers"][0]
    assert container["image"] == f"{registry}hawser:{version}"
    assert container["imagePullPolicy"] == policy
