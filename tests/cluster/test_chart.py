#!/usr/bin/env python3
"""What Helm renders from deploy/helm, without a cluster. test_helm.py installs it.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_chart.py [part of a test's name ...]"""
import json
import pathlib
import re
import shutil
import subprocess
import tempfile

import yaml

from harness import HOLDFASTD, Skip, run_tests
from operator_shell import commands_for_tls
from releases import TOP

DEPLOY = pathlib.Path(TOP, "deploy")
TEXT = "a\"b'c\\ $(HOME) $$ `id` #: {{x}}\n---\nkind: Pod"


def run(*words, text=""):
    if shutil.which("helm") is None:
        raise Skip("helm is not there")
    return subprocess.run(words, input=text, capture_output=True, text=True, check=False)


def template(values, release="holdfast"):
    return run("helm", "template", release, DEPLOY / "helm", "-f", "-",
               text=json.dumps({"existingSecret": "holdfast", **values}))


def objects(p):
    assert p.returncode == 0, p.stderr
    return {(it["kind"], it["metadata"]["name"]): it for it in yaml.safe_load_all(p.stdout) if it}


def pods(made):
    return [it["spec"]["template"]["spec"] for (kind, _), it in made.items() if kind in ("StatefulSet", "Job")]


def test_the_manifests_are_current():
    with tempfile.TemporaryDirectory() as out:
        p = run(DEPLOY / "kubernetes/generate", out)
        assert p.returncode == 0, p.stderr
        for name in "holdfast.yaml", "shards.yaml", "rollout":
            assert pathlib.Path(out, name).read_bytes() == (DEPLOY / "kubernetes" / name).read_bytes(), \
                f"{name} is outdated: run deploy/kubernetes/generate"


def test_the_patch_for_all_pods_agrees_with_the_chart():
    service, shards = yaml.safe_load_all((DEPLOY / "kubernetes/all-pods.yaml").read_text())
    made = objects(template({"shards": {"replicas": 3, "serveClients": True}}))
    selector = {label: value for label, value in service["spec"]["selector"].items() if value}
    assert made["Service", "holdfast"]["spec"]["selector"] == selector
    probes = [it["spec"]["template"]["spec"]["containers"][0]["readinessProbe"]["httpGet"]
              for it in (shards, made["StatefulSet", "holdfast-shards"])]
    assert probes[0] == probes[1], probes


def test_the_chart_has_the_version_of_the_release():
    chart = yaml.safe_load((DEPLOY / "helm/Chart.yaml").read_text())
    version = re.search(r" version: '(.*)'", pathlib.Path(TOP, "meson.build").read_text())[1]
    assert chart["version"] == chart["appVersion"] == version
    p = run("helm", "lint", "--strict", DEPLOY / "helm", "--set", "existingSecret=holdfast")
    assert p.returncode == 0, p.stdout


def test_invalid_values_are_refused():
    for values, reason in (
            ({"existingSecret": ""}, "existingSecret is required"),
            ({"existingSecret": "a b"}, "existingSecret"),
            ({"replica": 5}, "replica"),
            ({"replicas": 2}, "replicas"),
            ({"storage": {"size": "10"}}, "size"),
            ({"tls": {"replication": "maybe"}}, "replication"),
            ({"tls": {"caSecret": "ca"}}, "requires tls.existingSecret"),
            ({"tls": {"existingSecret": "tls", "caSecret": "tls"}}, "must differ from tls.existingSecret"),
            ({"runAs": {"user": 0}}, "user"),
            ({"runAs": {"group": "wheel"}}, "group"),
            ({"settings": {"a b": 1}}, "a b"),
            ({"settings": {"maxclients": [1]}}, "maxclients"),
            ({"settings": {"dir": "/tmp"}}, "manages the setting dir"),
            ({"settings": {"zone": "a"}, "zones": {"enabled": True}}, "manages the setting zone"),
            ({"clusterSettings": {"archive": "/a"}}, "manages the setting archive"),
            ({"archive": {"url": "/data"}}, "url"),
            ({"archive": {"url": "s3://a/b", "existingClaim": "c"}}, "cannot both be set"),
            ({"zones": {"enabled": True}, "serviceAccount": {"create": False}}, "requires serviceAccount.create")):
        p = template(values)
        assert p.returncode != 0 and reason in p.stderr.split("Error:", 1)[1], (values, p.stderr)
    for release in "holdfast-shards", "holdfast-nodes", "holdfast-apply", "1st", "a.b", "a" * 37:
        assert "choose another release name" in template({}, release).stderr, release


def test_values_arrive_unchanged():
    texts, items = {"key": TEXT}, [{"name": TEXT}]
    copied = {"nodeSelector": texts, "tolerations": items, "affinity": texts, "priorityClassName": "true"}
    made = objects(template({
        **copied, "existingSecret": "123", "image": {"repository": "r:5000/h", "tag": "1.0", "pullSecrets": ["no"]},
        "storage": {"size": "1Ti", "className": "null"}, "resources": {"limits": {"memory": "8Gi"}},
        "settings": {"log-file": TEXT}, "clusterSettings": {"leader-zones": TEXT}, "archive": {"region": TEXT},
        "podAnnotations": texts,
        "service": {"type": "NodePort", "annotations": texts}, "serviceAccount": {"annotations": texts},
        "extraEnv": items, "extraVolumes": items, "extraVolumeMounts": items}))
    nodes = made["StatefulSet", "holdfast"]["spec"]
    pod, escaped = nodes["template"]["spec"], TEXT.replace("$", "$$")
    container, = pod["containers"]
    assert {field: pod[field] for field in copied} == copied
    assert container["image"] == "r:5000/h:1.0" and pod["imagePullSecrets"] == [{"name": "no"}]
    assert container["resources"]["limits"] == {"memory": "8Gi"}
    assert container["args"][1:] == ["holdfastd", f"--log-file={escaped}"] and "`id`" not in container["args"][0]
    env = {variable["name"]: variable for variable in container["env"]}
    assert env["HOLDFAST_ARCHIVE_REGION"]["value"] == escaped
    assert env["HOLDFAST_REQUIREPASS"]["valueFrom"]["secretKeyRef"]["name"] == "123"
    assert container["env"][-1:] == pod["volumes"][1:] == container["volumeMounts"][-1:] == items
    claim = nodes["volumeClaimTemplates"][0]["spec"]
    assert claim["storageClassName"] == "null" and claim["resources"]["requests"]["storage"] == "1Ti"
    for it in nodes["template"], made["Service", "holdfast"], made["ServiceAccount", "holdfast"]:
        assert it["metadata"]["annotations"] == texts
    assert made["Service", "holdfast"]["spec"]["type"] == "NodePort"
    job, = made["Job", "holdfast-rollout"]["spec"]["template"]["spec"]["containers"]
    assert job["args"] == ["leader-zones", escaped]


def test_monitoring_has_the_alerts_and_the_dashboard():
    labels = {"release": "prometheus"}
    made = objects(template({"monitoring": {"podMonitor": True, "rules": True, "dashboard": True, "labels": labels}}))
    monitor, rules, dashboard = (made[key] for key in (
        ("PodMonitor", "holdfast"), ("PrometheusRule", "holdfast"), ("ConfigMap", "holdfast-dashboard")))
    assert rules["spec"] == yaml.safe_load((DEPLOY / "monitoring/alerts.yml").read_text())
    panels = json.loads((DEPLOY / "monitoring/dashboard.json").read_text())
    assert json.loads(dashboard["data"]["holdfast.json"]) == panels
    assert monitor["metadata"]["labels"] == rules["metadata"]["labels"] == labels
    assert dashboard["metadata"]["labels"] == {**labels, "grafana_dashboard": "1"}
    endpoint, = monitor["spec"]["podMetricsEndpoints"]
    added = {it["targetLabel"]: it.get("replacement") for it in endpoint["relabelings"]}
    assert added["job"] == "holdfast" and added["cluster"].endswith("/holdfast"), added


def test_prometheus_gets_the_password_of_the_existing_secret():
    assert ("Secret", "holdfast-metrics") not in objects(template({}))
    made, again = (objects(template({"monitoring": {"podMonitor": True}})) for _ in range(2))
    assert made == again and list(made["Secret", "holdfast-metrics"]["data"]) == ["username"]
    references = {"username": {"name": "holdfast-metrics", "key": "username"},
                  "password": {"name": "holdfast", "key": "metrics-password"}}
    assert made["PodMonitor", "holdfast"]["spec"]["podMetricsEndpoints"][0]["basicAuth"] == references
    jobs = {pod["containers"][0]["name"]: pod["containers"][0] for pod in pods(made)}
    for job in jobs["rollout"], jobs["apply"]:
        assert [it["valueFrom"]["secretKeyRef"] for it in job["env"] if it["name"].startswith("METRICS_")] == [
            references["username"], references["password"]]
    p = run("env", "HOLDFAST_STATEFULSET=s", "NAMESPACE=n", "METRICS_USER=u", "METRICS_PASSWORD=", "bash",
            DEPLOY / "helm/files/hook", "true")
    assert p.returncode != 0 and "metrics-password of the secret is empty" in p.stderr, p


def test_a_pod_does_not_start_with_an_empty_password():
    container, = objects(template({}))["StatefulSet", "holdfast"]["spec"]["template"]["spec"]["containers"]
    p = run("env", "HOLDFAST_REQUIREPASS=", *container["command"], *container["args"])
    assert p.returncode != 0 and "the key password of the secret" in p.stderr, p


def test_an_ordinary_job_applies_the_cluster_settings():
    def ordinary(values):
        made = objects(template(values))
        return {key: it for key, it in made.items() if "helm.sh/hook" not in (it["metadata"].get("annotations") or {})}

    def jobs(values):
        return [name for kind, name in ordinary(values) if kind == "Job"]

    values = {"archive": {"url": "s3://a/b"}, "clusterSettings": {"maxmemory": 5000000000, "auto-compact": False}}
    made, (name,) = ordinary(values), jobs(values)
    pod = made["Job", name]["spec"]["template"]["spec"]
    assert pod["containers"][0]["args"] == ["archive", "s3://a/b", "auto-compact", "no", "maxmemory", "5000000000"]
    assert pod["initContainers"][0]["command"][:2] == ["holdfastd", "--check"]
    assert ("ConfigMap", pod["volumes"][0]["configMap"]["name"]) in made
    assert all((kind, pod["serviceAccountName"]) in made for kind in ("ServiceAccount", "Role", "RoleBinding"))
    assert jobs({**values, "settings": {"maxclients": 5}}) not in ([], [name]) and not jobs({})


def test_the_user_can_be_changed_or_omitted():
    fields = "runAsUser", "runAsGroup", "fsGroup"
    for ids, expected in (({"user": 1000680000, "group": 7}, [1000680000, 7, 7]), ({"user": "", "group": ""}, [])):
        made = pods(objects(template({"runAs": ids, "shards": {"replicas": 3}, "archive": {"url": "s3://a/b"}})))
        assert len(made) == 5
        for context in (pod["securityContext"] for pod in made):
            assert [context[field] for field in fields if field in context] == expected and context["runAsNonRoot"]


def test_no_port_listens_only_on_ipv4():
    p = template({"shards": {"replicas": 3}, "service": {"ipFamilyPolicy": "PreferDualStack"}})
    assert objects(p)["Service", "holdfast"]["spec"]["ipFamilyPolicy"] == "PreferDualStack"
    assert "0.0.0.0" not in p.stdout


def test_the_cas_never_come_from_the_secret_of_the_certificate():
    for tls, name in ({}, "tls-trust"), ({"caSecret": "ca"}, "ca"):
        made = objects(template({"tls": {"existingSecret": "tls", **tls}, "monitoring": {"podMonitor": True}}))
        for pod in pods(made):
            sources, = (volume["projected"]["sources"] for volume in pod["volumes"] if volume["name"] == "tls")
            assert {item["path"]: it["secret"]["name"] for it in sources for item in it["secret"]["items"]} == {
                "tls.crt": "tls", "tls.key": "tls", "ca.crt": name}
        endpoint, = made["PodMonitor", "holdfast"]["spec"]["podMetricsEndpoints"]
        assert endpoint["tlsConfig"]["ca"]["secret"]["name"] == name


def test_the_check_passes_only_certificates_that_nodes_accept():
    create, issue = commands_for_tls()
    made = objects(template({"tls": {"existingSecret": "tls"}}, "shop"))
    _, check = made["Job", "shop-holdfast-check"]["spec"]["template"]["spec"]["containers"]
    env = [f"{it['name']}={it.get('value', 'of-all-nodes-and-nobody-else').removeprefix('/tls/')}"
           for it in check["env"]]

    def check_after(*commands):
        with tempfile.TemporaryDirectory() as folder:
            p = run("env", "-C", folder, "bash", "-ec", "\n".join(("kubectl() { :; }", *commands)))
            assert p.returncode == 0, p
            return run("env", "-C", folder, *env, HOLDFASTD, *check["command"][1:], *check["args"])

    # A renewal keeps the CA. Python 3.13 verifies with -x509_strict.
    p = check_after(create, issue, "cp ca.crt old.crt", issue, "openssl verify -x509_strict -CAfile old.crt tls.crt")
    assert p.returncode == 0, p.stderr
    intermediate = create.replace("Holdfast CA", "Issuer").replace("-x509", "-x509 -CA root.crt -CAkey root.key")
    for commands, reason in (
            ((create, issue.replace(",clientAuth", "")), "certificate purpose"),
            ((create, issue, create.replace("Holdfast CA", "Other")), "issuer certificate"),
            ((create.replace(" ca.", " root."), intermediate, issue, "cat ca.crt >>tls.crt"), "issuer certificate")):
        p = check_after(*commands)
        assert p.returncode != 0 and "other nodes would refuse" in p.stderr and reason in p.stderr, p.stderr


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")], programs=(HOLDFASTD,))
