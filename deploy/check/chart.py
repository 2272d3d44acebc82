"""Checks the Helm chart: `chart.py CHART WORK_DIR [LIBRA]`.

For each value set in CHART/ci: helm lint, helm template, kubernetes-validate against the newest
schemas, and what no schema knows: whether nodes, names, ports and probes of the rendered objects go
together. With the path of the binary LIBRA it reads every pod's configuration as that pod would.
Then values that have to be refused.
"""

import json
import os
import pathlib
import subprocess
import sys

import yaml

# Kinds of operators, whose schemas are not Kubernetes' own.
FOREIGN = {"ServiceMonitor"}
RELEASE, NAMESPACE = "r", "ns"
# What must be refused: `--set-json` of one value, and a word that the message has to have.
REFUSED = [
    ('replicas=2', "replicas"),
    ('replicas="3"', "replicas"),
    ('replicaCount=3', "replicaCount"),
    ('spark={"remote": []}', "spark.remote"),
    ('spark={"remote": ["spark:15002"]}', "remote"),
    ('config={"libra": {"node": {"id": 7}}}', "node"),
    ('config={"libra": {"cluster": {"peers": {}}}}', "peers"),
    ('config={"spark": {"remote": ["sc://x:1"]}}', "remote"),
    ('config={"server": {"port": 1}}', "server"),
    ('allocations="pools: none"', "allocations"),
    ('persistence={"accessModes": ["ReadWriteMany"]}', "accessModes"),
    ('persistence={"size": "lots"}', "size"),
    ('service={"port": 0}', "port"),
    ('podDisruptionBudget={"maxUnavailable": 0}', "maxUnavailable"),
    ('terminationGracePeriodSeconds=5', "terminationGracePeriodSeconds"),
    ('antiAffinity="maybe"', "antiAffinity"),
    ('metastore={"enabled": true}', "metastore.warehouse"),
    ('metastore={"enabled": true, "warehouse": {"url": "s3a://a/b", "claim": "c"}}', "either"),
    ('metastore={"warehouse": {"url": "/tables"}}', "url"),
    ('catalog={"identity": "user"}', "catalog.url"),
    ('catalog={"url": "http://c", "identity": "user"}', "issuerSecret"),
    ('catalog={"url": "http://c", "identity": "user", "issuerSecret": "k", "credentialSecret": "c"}', "no service account"),
    ('catalog={"url": "http://c", "credentialSecret": "c"}', "launch.enabled"),
    ('launch={"pythonSandbox": true}', "launch.enabled"),
    ('launch={"serverGroups": {"bi": {"max": 2}}}', "launch.enabled"),
    ('launch={"enabled": true, "serverGroups": {"default": {"max": 2}}}', "spark.remote"),
    ('launch={"enabled": true, "serverGroups": {"bi": {"idleMinutes": 2}}}', "idleMinutes"),
    ('launch={"enabled": true, "serverGroups": {"bi": {"max": 0}}}', "max"),
]


def run(*command, **kwargs):
    return subprocess.run(
        [str(part) for part in command], text=True, capture_output=True, check=False, **kwargs
    )


def must(*command, **kwargs):
    done = run(*command, **kwargs)
    if done.returncode != 0:
        sys.exit(f"FAILED: {' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def expect(holds, what):
    if not holds:
        sys.exit(f"FAILED: {what}")


def rendered(chart, values, work):
    file = work / f"{values.stem}.yaml"
    command = ["helm", "template", RELEASE, chart, "--namespace", NAMESPACE, "-f", values]
    file.write_text(must(*command))
    return file


def validate(file):
    said = must("kubernetes-validate", "--strict", file)
    unknown = [line for line in said.splitlines() if line.startswith("WARN")]
    strange = [line for line in unknown if not any(f"kind {kind} " in line for kind in FOREIGN)]
    expect(not strange, f"not validated: {strange}")
    print(f"  {said.count(' passed for resource ')} objects valid, {len(unknown)} of an operator")


def of_kind(objects, kind):
    return [it for it in objects if it["kind"] == kind]


def selects(selector, labels):
    return all(labels.get(key) == value for key, value in selector.items())


def split(objects):
    """The objects of the coordinators, those of the metastore, and those of launched drivers."""
    parts = [], [], []
    for it in objects:
        component = it["metadata"].get("labels", {}).get("app.kubernetes.io/component")
        parts[{"metastore": 1, "driver": 2}.get(component, 0)].append(it)
    return parts


def check_drivers(coordinators: list[dict], drivers: list[dict], pods: dict) -> None:
    if not (of_kind(coordinators, "Role") and of_kind(coordinators, "NetworkPolicy")):
        expect(not drivers, "only a chart that launches drivers has policies for them")
        return
    labels = {it["spec"]["podSelector"]["matchExpressions"][0]["key"] for it in drivers}
    expect(labels == {"libra-server", "libra-batch"}, f"the policies select the drivers with {labels}")
    for policy in drivers:
        [rule] = policy["spec"]["ingress"]
        own, executors = (it["podSelector"]["matchLabels"] for it in rule["from"])
        expect(selects(own, pods["spec"]["template"]["metadata"]["labels"]), "coordinators reach a driver")
        expect(executors == {"spark-role": "executor"}, "so do executors, and nobody else")


def check_metastore(coordinators, metastore, config):
    """Spark finds the metastore that the chart starts, and both have the same directory for tables."""
    if not metastore:
        return
    [pods], [service] = of_kind(metastore, "StatefulSet"), of_kind(metastore, "Service")
    template = pods["spec"]["template"]
    labels, [container] = template["metadata"]["labels"], template["spec"]["containers"]
    expect(selects(service["spec"]["selector"], labels), "the metastore's service selects its pod")
    for other in of_kind(coordinators, "Service"):
        expect(not selects(other["spec"]["selector"], labels), "no other service does")
    for policy in of_kind(metastore, "NetworkPolicy"):
        expect(selects(policy["spec"]["podSelector"]["matchLabels"], labels), "so does its policy")
        expect(all(rule["from"] for rule in policy["spec"]["ingress"]), "the metastore is not for all")

    spark = yaml.safe_load(config["data"]["application.yml"])["spark"]
    name = f"{service['metadata']['name']}.{NAMESPACE}.svc.cluster.local"
    expect(spark["catalog"]["metastore"] == f"thrift://{name}:9083", f"Spark uses {spark['catalog']}")
    warehouse = spark["catalog"]["warehouse"]
    expect(f"hive.metastore.warehouse.dir={warehouse}" in container["args"], "one directory for tables")
    if "://" not in warehouse:
        mounts = [mount["mountPath"] for mount in container["volumeMounts"]]
        mounts += [value for key, value in spark["launch"]["config"].items() if key.endswith(".mount.path")]
        expect(mounts.count(warehouse) == 3, "metastore, drivers and executors mount it")


def check_server_groups(values, config):
    wanted = yaml.safe_load(values.read_text()).get("launch", {}).get("serverGroups")
    if wanted and "default" in wanted:
        wanted["default"]["source"] = "launcher"
    found = yaml.safe_load(config["data"]["application.yml"])["spark"].get("server-groups")
    expect(found == wanted, f"the server groups are {found}")


def check_python_sandbox(values, config):
    wanted = yaml.safe_load(values.read_text()).get("launch", {}).get("pythonSandbox", False)
    found = 'spark.libra.python.sandbox: "true"' in config["data"]["application.yml"]
    expect(found == wanted, f"launch.pythonSandbox is {wanted}, but the servers get {found}")


def check_pull_secrets(values: pathlib.Path, config: dict) -> None:
    wanted = ",".join(it["name"] for it in yaml.safe_load(values.read_text()).get("imagePullSecrets", []))
    if launch := yaml.safe_load(config["data"]["application.yml"])["spark"].get("launch"):
        found = launch["config"].get("spark.kubernetes.container.image.pullSecrets", "")
        expect(found == wanted, f"drivers and executors pull their image with the secrets {found!r}")


def check_protocols(values: pathlib.Path, objects: list[dict]) -> None:
    has_tls = yaml.safe_load(values.read_text()).get("tls", {}).get("secret")
    found = {port["appProtocol"] for it in of_kind(objects, "Service") for port in it["spec"]["ports"] if "appProtocol" in port}
    expect(found == ({"https"} if has_tls else {"http", "kubernetes.io/h2c"}), f"the services declare {found}")


def check_rest_catalog(values, objects, pods, config):
    """Spark uses the catalog. Only drivers get its credential, and only coordinators the issuer's keys."""
    values = yaml.safe_load(values.read_text())
    if not (catalog := values.get("catalog")):
        return
    read = yaml.safe_load(config["data"]["application.yml"])
    settings, of_drivers = read["spark"]["config"], read["spark"]["launch"]["config"]
    name = settings["spark.sql.defaultCatalog"]
    for key, value in {"uri": catalog["url"], **catalog.get("config", {})}.items():
        expect(settings[f"spark.sql.catalog.{name}.{key}"] == value, f"Spark gets {settings}")
    secrets = {key: value for key, value in of_drivers.items() if "secret" in key}
    if secret := catalog.get("credentialSecret"):
        variable = settings[f"spark.sql.catalog.{name}.credential"].removeprefix("${env:").removesuffix("}")
        expect(settings[f"spark.sql.catalog.{name}.token-exchange-enabled"] == "false", "Iceberg renews its token with the credential")
        expect(secrets == {f"spark.kubernetes.driver.secretKeyRef.{variable}": f"{secret}:credential"}, f"Spark gets {secrets}")
        return
    expect(not secrets and read["libra"]["catalogs"][name]["identity"] == "user", "Spark has no identity of its own")
    expect(read["libra"]["authorization"] == "on", "without authorization, the issuer gives no token")
    pod = pods["spec"]["template"]["spec"]
    [volume] = [it["name"] for it in pod["volumes"] if it.get("secret", {}).get("secretName") == catalog["issuerSecret"]]
    [directory] = [it["mountPath"] for it in pod["containers"][0]["volumeMounts"] if it["name"] == volume]
    for key in ("signing-keys", "ticket-keys"):
        expect(read["libra"]["issuer"][key] == f"{directory}/{key}", f"the coordinators find {key}")
    [policy] = of_kind(objects, "NetworkPolicy")
    allowed = [peer for rule in policy["spec"]["ingress"] if rule["ports"][0]["port"] == "http" for peer in rule["from"]]
    spark = [{"podSelector": {"matchLabels": {"spark-role": "driver"}}}]
    expect(all(peer in allowed for peer in spark + values["networkPolicy"]["issuerFrom"]), f"only {allowed} reach the issuer")


def check_objects(objects):
    """What goes wrong without any object being invalid. Returns StatefulSet and ConfigMap."""
    [pods], [config] = of_kind(objects, "StatefulSet"), of_kind(objects, "ConfigMap")
    spec = pods["spec"]
    template = spec["template"]
    labels = template["metadata"]["labels"]
    [container] = template["spec"]["containers"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    expect(spec["ordinals"]["start"] == 1, "the first pod is node 1")
    expect(spec["podManagementPolicy"] == "Parallel", "pods that wait for each other never form")

    services = {service["metadata"]["name"]: service["spec"] for service in of_kind(objects, "Service")}
    peers = services[spec["serviceName"]]
    expect(peers["clusterIP"] == "None", "peers have names of their own")
    expect(peers["publishNotReadyAddresses"], "peers are found before they are ready")
    [clients] = [it for name, it in services.items() if name != spec["serviceName"]]
    expect("publishNotReadyAddresses" not in clients, "clients go to nodes that are ready")
    for service in services.values():
        expect(selects(service["selector"], labels), "services select the pods")
    reached = {port["targetPort"] for service in services.values() for port in service["ports"]}
    expect(reached == set(ports), "every port has a service, and no other port")

    for budget in of_kind(objects, "PodDisruptionBudget"):
        expect(selects(budget["spec"]["selector"]["matchLabels"], labels), "the budget is the pods'")
    for policy in of_kind(objects, "NetworkPolicy"):
        expect(selects(policy["spec"]["podSelector"]["matchLabels"], labels), "so is the policy")
        allowed = {port["port"] for rule in policy["spec"]["ingress"] for port in rule["ports"]}
        expect(allowed == set(ports), "the policy has every port")
        grpc = [it for it in policy["spec"]["ingress"] if it["ports"][0]["port"] == "grpc"]
        expect(grpc and all(rule["from"] for rule in grpc), "gRPC is not for all")
    for monitor in of_kind(objects, "ServiceMonitor"):
        chosen = [it for it in of_kind(objects, "Service") if monitors(monitor["spec"]["selector"], it)]
        expect(len(chosen) == 1, "one service is monitored")

    probes = {name: container[f"{name}Probe"]["httpGet"]["path"] for name in ("startup", "liveness", "readiness")}
    health = "/actuator/health"
    expected = {"startup": f"{health}/liveness", "liveness": f"{health}/liveness", "readiness": f"{health}/readiness"}
    expect(probes == expected, f"probes ask {probes}")
    grace = template["spec"]["terminationGracePeriodSeconds"]
    pause = container.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0)
    expect(grace - pause >= 25, "a pod has the time to leave its cluster")
    hardened = container["securityContext"]
    expect(hardened["readOnlyRootFilesystem"] and hardened["capabilities"]["drop"] == ["ALL"], "hardened")
    expect(template["spec"]["securityContext"]["runAsNonRoot"], "not root")
    mounts = {mount["name"] for mount in container["volumeMounts"]}
    claims = {claim["metadata"]["name"] for claim in spec["volumeClaimTemplates"]}
    expect(mounts == claims | {volume["name"] for volume in template["spec"]["volumes"]}, "volumes are mounted")
    return pods, config


def monitors(selector, service):
    labels = service["metadata"]["labels"]
    absent = [it["key"] for it in selector["matchExpressions"] if it["operator"] == "DoesNotExist"]
    return selects(selector["matchLabels"], labels) and not any(key in labels for key in absent)


def check_configuration(pods, config, directory, libra):
    """Every pod is at the address that its peers have of it, and reads its configuration."""
    name, spec = pods["metadata"]["name"], pods["spec"]
    text = config["data"]["application.yml"]
    peers = yaml.safe_load(text)["libra"]["cluster"].get("peers", {})
    ids = range(1, spec["replicas"] + 1)
    [container] = spec["template"]["spec"]["containers"]
    ports = {f"libra.node.{it['name']}": f"0.0.0.0:{it['containerPort']}" for it in container["ports"]}
    if spec["replicas"] > 1:
        domain = f"{spec['serviceName']}.{NAMESPACE}.svc.cluster.local"
        expect(peers == {str(id): f"{name}-{id}.{domain}:9090" for id in ids}, f"peers are {peers}")
    if libra is None:
        return
    directory.mkdir()
    for file, content in config["data"].items():
        # Mounted there in the pod, here beside each other.
        (directory / file).write_text(content.replace("/etc/libra/", ""))
    certificates = directory / "certificates"
    nodes = [word for id in ids for word in ("--node", f"{id}={name}-{id}.{spec['serviceName']}")]
    cluster = yaml.safe_load(text)["libra"]["cluster"]["name"]
    must(libra, "admin", "certificates", "create", "--dir", certificates, "--cluster", cluster, *nodes)
    for id in ids:
        env = {key: value for key, value in os.environ.items() if not key.startswith("LIBRA_")}
        for variable in container["env"]:
            source = variable.get("valueFrom", {})
            if "secretKeyRef" in source:
                value = "sc://secret:15002/;token=x;use_ssl=false"
            elif source:
                expect("pod-index" in source["fieldRef"]["fieldPath"], "the id is the ordinal")
                value = str(id)
            else:
                value = variable["value"].replace("$(LIBRA_NODE_ID)", str(id))
                value = value.replace("/etc/libra-tls", str(certificates))
            env[variable["name"]] = value
        check = [libra, "serve", "--check", "--config", directory / "application.yml"]
        said = must(*check, env=env)
        expect(said.count("\n") == 1, f"warnings: {said}")
        # Libra prints the ports of its own table: a port that the chart forgets has another address there.
        read = json.loads(must(*check, "--print-dev-settings", env=env))["ports"]
        expect(read == ports, f"the chart has the ports {ports}, and libra {read}")
    print(f"  {len(ids)} configurations read")


def check_refusals(chart):
    good = chart / "ci" / "isolated-values.yaml"
    for value, word in REFUSED:
        done = run("helm", "template", RELEASE, chart, "-f", good, "--set-json", value)
        expect(done.returncode != 0, f"{value} was taken")
        expect(word in done.stderr, f"{value}: {done.stderr}")
    print(f"  {len(REFUSED)} wrong values refused")


def main():
    chart, work = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2])
    libra = pathlib.Path(sys.argv[3]) if len(sys.argv) > 3 else None
    sets = sorted((chart / "ci").glob("*.yaml"))
    expect(len(sets) >= 3, "three value sets or more")
    for values in sets:
        print(values.name)
        must("helm", "lint", "--strict", chart, "-f", values)
        file = rendered(chart, values, work)
        validate(file)
        objects = [it for it in yaml.safe_load_all(file.read_text()) if it]
        coordinators, metastore, drivers = split(objects)
        pods, config = check_objects(coordinators)
        check_metastore(coordinators, metastore, config)
        check_drivers(coordinators, drivers, pods)
        check_server_groups(values, config)
        check_python_sandbox(values, config)
        check_pull_secrets(values, config)
        check_protocols(values, coordinators)
        check_rest_catalog(values, coordinators, pods, config)
        check_configuration(pods, config, work / values.stem, libra)
    check_refusals(chart)


main()
