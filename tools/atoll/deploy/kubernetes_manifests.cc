#include "tools/atoll/deploy/kubernetes_manifests.h"

#include <openssl/evp.h>

#include <nlohmann/json.hpp>
#include <sstream>
#include <vector>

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
  # The first pod cannot become ready without the others. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: @LABELS@
  template:
    metadata:
      labels: @LABELS@
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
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
            - --token-key=/run/secrets/atoll/token.key@JOIN@
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: resp, containerPort: 7000}
            - {name: http, containerPort: 8000}
            - {name: peer, containerPort: 9000}
            - {name: client, containerPort: 10000}
            - {name: ring, containerPort: 11000}
            - {name: keyed-client, containerPort: 12000}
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
            httpGet: {path: /readyz, port: http, scheme: @SCHEME@}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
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

using Placeholders = std::map<std::string_view, std::string>;

// Replaces each @NAME@ of the template. The inserted values are not searched for further placeholders.
std::string fill_in(std::string_view text, const Placeholders& values) {
  std::string out;
  for (size_t begin = text.find('@'); begin != std::string_view::npos; begin = text.find('@')) {
    const size_t end = text.find('@', begin + 1);
    out.append(text.substr(0, begin)).append(values.at(text.substr(begin + 1, end - begin - 1)));
    text.remove_prefix(end + 1);
  }
  return out.append(text);
}

// Without quotes, YAML would read a region "no" as a boolean.
std::string yaml_string(const std::string& text) { return nlohmann::json(text).dump(); }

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
  for (const auto& [name, content] : files) {
    std::vector<unsigned char> encoded(4 * (content.size() / 3 + 1) + 1);
    const int size = EVP_EncodeBlock(encoded.data(), reinterpret_cast<const unsigned char*>(content.data()),
                                     static_cast<int>(content.size()));
    out += "\n  " + name + ": " + yaml_string(std::string(encoded.begin(), encoded.begin() + size));
  }
  return out;
}

Placeholders metadata_of(const RegionObjects& objects, const KubernetesOptions& options) {
  return {{"NAME", objects.cluster + "-" + objects.region},
          {"NAMESPACE", yaml_string(options.name_space)},
          {"LABELS",
           "{app.kubernetes.io/name: atoll, app.kubernetes.io/instance: " + yaml_string(objects.cluster) +
               ", atoll-region: " + yaml_string(objects.region) + "}"}};
}

}  // namespace

std::string region_manifest(const RegionObjects& objects, const KubernetesOptions& options) {
  Placeholders values = metadata_of(objects, options);
  values["FILES"] = text_entries(objects.config);
  values["PODS"] = std::to_string(objects.pods);
  values["SPREAD"] = fill_in(options.spread == "required" ? kSpreadRequired : kSpreadPreferred, values);
  values["IMAGE"] = yaml_string(options.image);
  values["JOIN"] = options.has_changed ? "\n            - --join" : "";
  values["SCHEME"] = objects.uses_tls ? "HTTPS" : "HTTP";
  values["STORAGE"] = options.storage;
  values["STORAGE_CLASS"] = options.storage_class.empty()
                                ? ""
                                : "\n        storageClassName: " + yaml_string(options.storage_class);
  return std::string(kManifestMark) + fill_in(kRegionTemplate, values);
}

std::string secret_manifest(const RegionObjects& objects, const KubernetesOptions& options) {
  Placeholders values = metadata_of(objects, options);
  values["FILES"] = base64_entries(objects.secrets);
  return std::string(kManifestMark) + fill_in(kSecretTemplate, values);
}

}  // namespace atolldb::tools
