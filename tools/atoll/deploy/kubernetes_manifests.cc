#include "tools/atoll/deploy/kubernetes_manifests.h"

#include <algorithm>
#include <sstream>
#include <vector>

#include "crdt/base/base64.h"
#include "region/io/security/access_rules.h"

namespace atolldb::tools {
namespace {

constexpr std::string_view kRegionTemplate = R"(apiVersion: v1
kind: ConfigMap
metadata:
  name: @NAME@
  namespace: @NAMESPACE@
  labels: @LABELS@
data:@FILES@
---
# This service gives each pod its name. Nodes become ready only after they have found each other, so the names
# must exist earlier.
apiVersion: v1
kind: Service
metadata:
  name: @NAME@-nodes
  namespace: @NAMESPACE@
  labels: @LABELS@
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: @LABELS@
  ports:
    - {name: peer, port: 9000}
    - {name: client, port: 10000}
    - {name: ring, port: 11000}
    - {name: keyed-client, port: 12000}
---
# Applications connect to this service, which leads to ready nodes only.
apiVersion: v1
kind: Service
metadata:
  name: @NAME@
  namespace: @NAMESPACE@
  labels: @LABELS@
spec:
  selector: @LABELS@
  ports:
    - {name: resp, port: 7000}
    - {name: http, port: 8000}
    - {name: cluster, port: 13000}
    - {name: sentinel, port: 13030}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: @NAME@
  namespace: @NAMESPACE@
  labels: @LABELS@
spec:
  maxUnavailable: 1
  selector:
    matchLabels: @LABELS@
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: @NAME@
  namespace: @NAMESPACE@
  labels: @LABELS@
spec:
  serviceName: @NAME@-nodes
  # The topology file lists the nodes. Change their number with `atoll kubernetes --nodes`, not here.
  replicas: @PODS@
  # The first pod cannot become ready without the others.
  podManagementPolicy: Parallel
  updateStrategy: @UPDATE_STRATEGY@
  minReadySeconds: 10
  selector:
    matchLabels: @LABELS@
  template:
    metadata:
      labels: @LABELS@
      # Nodes read their settings only at startup, so new settings must replace the pods.
      annotations: {atoll-settings: @SETTINGS_DIGEST@}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext: @POD_SECURITY@
      affinity:@ANCHOR@
        podAntiAffinity:@SPREAD@
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: @LABELS@
      containers:
        - name: atoll
          image: @IMAGE@
          imagePullPolicy: IfNotPresent
          command: [atolld]
          args:
            - --node=$(POD_NAME)
            - --data=/var/lib/atoll/$(POD_NAME)
            - --topology=/etc/atoll/topology.toml
            - --join-with=/etc/atoll/topology.next.toml
            - --config=/etc/atoll/atolld.toml
            - --secret-key=/run/secrets/atoll/$(POD_NAME).key
            - --token-key=/run/secrets/atoll/token.key@ALLOW_UNPROTECTED@
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # Commands such as `atoll export` need a writable folder. An emptyDir would stop `kubectl drain`.
            - {name: TMPDIR, value: /var/lib/atoll}
          ports:
            - {name: resp, containerPort: 7000}
            - {name: http, containerPort: 8000}
            - {name: peer, containerPort: 9000}
            - {name: client, containerPort: 10000}
            - {name: ring, containerPort: 11000}
            - {name: keyed-client, containerPort: 12000}
            - {name: cluster, containerPort: 13000}
            - {name: sentinel, containerPort: 13030}
            - {name: replica, containerPort: 13060}
          # A node opens its ports after it has recovered its log, for which it gets an hour.
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: @SCHEME@}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1800
          # A restart does not help a node that lacks a quorum, so liveness does not depend on other nodes.
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: @SCHEME@}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: "/readyz?lag=any", port: http, scheme: @SCHEME@}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext: @CONTAINER_SECURITY@
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /var/lib/atoll}
            - {name: config, mountPath: /etc/atoll, readOnly: true}
            - {name: secrets, mountPath: /run/secrets/atoll, readOnly: true}
      volumes:
        - name: config
          configMap: {name: @NAME@}
        - name: secrets
          secret: {secretName: @NAME@, defaultMode: 288}  # 0440: the node reads through its fsGroup.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]@STORAGE_CLASS@
        resources:
          requests: {storage: @STORAGE@}
)";

constexpr std::string_view kSecretTemplate = R"(apiVersion: v1
kind: Secret
metadata:
  name: @NAME@
  namespace: @NAMESPACE@
  labels: @LABELS@
type: Opaque
data:@FILES@
)";

constexpr const char* kPodSecurity =
    "{runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, "
    "fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}";
constexpr const char* kContainerSecurity =
    "{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}";

constexpr std::string_view kAnchorAffinity = R"(
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: @ZONE_LABEL@
              labelSelector:
                matchLabels: @ANCHOR_LABELS@
              matchLabelKeys: [statefulset.kubernetes.io/pod-name])";

constexpr std::string_view kScrapeTemplate =
    R"(# Name this file under scrape_config_files in prometheus.yml, or copy the job into that file.
scrape_configs:
  - job_name: @JOB@@ACCESS@
    # Unlike discovered pods, a fixed list keeps a missing pod visible to the alert AtollNodeDown.
    static_configs:
      - targets:@TARGETS@
)";

constexpr std::string_view kSpreadRequired = R"(
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: @LABELS@)";

constexpr std::string_view kSpreadPreferred = R"(
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: @LABELS@)";

std::string text_entries(const MountedFiles& files) {
  std::string out;
  for (const auto& [name, content] : files) {
    out += "\n  " + name + ": |2";
    std::istringstream lines(content);
    for (std::string line; std::getline(lines, line);) out += (line.empty() ? "\n" : "\n    ") + line;
  }
  return out;
}

std::string base64_entries(const MountedFiles& files) {
  std::string out;
  for (const auto& [name, content] : files) out += "\n  " + name + ": " + yaml_string(base64(content));
  return out;
}

Placeholders shared_placeholders(const RegionObjects& objects, const KubernetesOptions& options) {
  return {{"NAME", objects.name()},
          {"PODS", std::to_string(objects.pods.size())},
          {"GLOBAL_NAME", options.name_space + "." + objects.name()},
          {"CLUSTER", yaml_string(objects.cluster)},
          {"NAMESPACE", yaml_string(options.name_space)},
          {"LABELS", labels_of(objects, "atoll")},
          {"PEER_PORT", objects.is_site ? "11000" : "9000"},
          {"IMAGE", yaml_string(options.image)},
          {"ZONE_LABEL", yaml_string(options.zone_label)},
          {"POD_SECURITY", kPodSecurity},
          {"CONTAINER_SECURITY", kContainerSecurity}};
}

std::string node_objects(const RegionObjects& objects, const KubernetesOptions& options,
                         Placeholders values) {
  values["FILES"] = text_entries(objects.config);
  // Without rollingUpdate, a pod that the operator deletes during an update would return outdated. Beside
  // OnDelete, Kubernetes refuses that field.
  values["UPDATE_STRATEGY"] = options.updates_automatically() ? "{type: RollingUpdate, rollingUpdate: {}}"
                                                              : "{type: OnDelete, rollingUpdate: null}";
  values["SETTINGS_DIGEST"] = yaml_string(region::sha256_of(objects.config.at("atolld.toml")));
  values["ANCHOR_LABELS"] = labels_of(objects, "atoll-anchor");
  values["ANCHOR"] = objects.is_anchored(options) ? fill_in(kAnchorAffinity, values) : "";
  values["SPREAD"] = fill_in(options.spread == "required" ? kSpreadRequired : kSpreadPreferred, values);
  values["ALLOW_UNPROTECTED"] = options.allows_unprotected ? "\n            - --allow-unprotected" : "";
  values["SCHEME"] = objects.uses_tls ? "HTTPS" : "HTTP";
  values["STORAGE"] = options.storage;
  values["STORAGE_CLASS"] = storage_class_line(options.storage_class, 8);
  return fill_in(kRegionTemplate, values);
}

}  // namespace

bool RegionObjects::is_anchored(const KubernetesOptions& options) const {
  return options.zone_label != kOptionOff && std::ranges::count(pods, "", &PodPlace::zone) == 0;
}

std::string labels_of(const RegionObjects& objects, const std::string& name, const std::string& more) {
  return "{app.kubernetes.io/name: " + name +
         ", app.kubernetes.io/instance: " + yaml_string(objects.cluster) +
         ", atoll-region: " + yaml_string(objects.region) + more + "}";
}

std::string storage_class_line(const std::string& storage_class, size_t indent) {
  if (storage_class.empty()) return {};
  return "\n" + std::string(indent, ' ') + "storageClassName: " + yaml_string(storage_class);
}

// kubectl applies the objects in this order, so the StatefulSet comes last.
std::string region_manifest(const RegionObjects& objects, const KubernetesOptions& options) {
  const Placeholders values = shared_placeholders(objects, options);
  std::string out(kManifestMark);
  if (options.guards_updates()) out += update_guard_objects(values);
  if (options.clients != kOptionOff) out += network_policy_object(options, values);
  if (objects.is_anchored(options)) out += anchor_objects(objects, values);
  if (options.has_backups()) out += backup_objects(objects, options, values);
  return out + node_objects(objects, options, values);
}

std::string secret_manifest(const RegionObjects& objects, const KubernetesOptions& options) {
  Placeholders values = shared_placeholders(objects, options);
  values["FILES"] = base64_entries(objects.secrets);
  std::string out = std::string(kManifestMark) + fill_in(kSecretTemplate, values);
  if (objects.backup_key.empty()) return out;
  // The backup job must not see the keys of the nodes. No region has a dot in its name.
  values["NAME"] += ".backup";
  values["FILES"] = base64_entries({{"backup.key", objects.backup_key}});
  return out + "---\n" + fill_in(kSecretTemplate, values);
}

std::string scrape_configuration(const std::vector<RegionObjects>& regions, bool has_users) {
  std::string access, targets;
  if (regions.front().uses_tls) access += "\n    scheme: https\n    tls_config: {ca_file: atoll-ca.pem}";
  if (has_users) access += "\n    basic_auth: {username: prometheus, password_file: atoll-password}";
  for (const RegionObjects& objects : regions)
    for (const PodPlace& pod : objects.pods) targets += "\n          - " + pod.host + ":8000";
  // Prometheus refuses two jobs with one name, and the alerts expect the label job="atoll".
  const bool is_stretched = regions.front().is_site;
  if (is_stretched) targets += "\n        labels: {job: atoll}";
  return std::string(kManifestMark) +
         fill_in(
             kScrapeTemplate,
             {{"JOB", is_stretched ? "atoll-stretched" : "atoll"}, {"ACCESS", access}, {"TARGETS", targets}});
}

}  // namespace atolldb::tools
