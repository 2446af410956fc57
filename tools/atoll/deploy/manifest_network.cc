// The NetworkPolicy of a region, which follows the firewall rules of docs/operations/ports.md.
//
// Policies only ever add permissions. A policy that admitted all clients would therefore open a cluster that
// the operator has closed with a policy of their own, so there is no policy until --clients names the
// clients.

#include "tools/atoll/deploy/kubernetes_manifests.h"

namespace atolldb::tools {
namespace {

constexpr std::string_view kNetworkTemplate = R"(apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: @NAME@
  namespace: @NAMESPACE@
  labels: @LABELS@
spec:
  podSelector:
    matchLabels: @LABELS@
  policyTypes: [Ingress]
  ingress:
    # The nodes of this region.
    - from:
        - podSelector:
            matchLabels: @LABELS@
      ports: [{port: 11000}]
    # The nodes and backup jobs of all regions, and a Prometheus in another Kubernetes cluster.
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/instance: @CLUSTER@}
            matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [atoll, atoll-backup]}]@PEERS@
      ports: [{port: 8000}, {port: @PEER_PORT@}, {port: 10000}, {port: 12000}]
    # Applications and monitoring.
    - from:@CLIENTS@
      ports: [{port: 7000}, {port: 8000}, {port: 10000}, {port: 12000}, {port: 13000}, {port: 13030}, {port: 13060}]
---
)";

}  // namespace

std::string network_policy_object(const KubernetesOptions& options, Placeholders values) {
  std::string &peers = values["PEERS"], &clients = values["CLIENTS"];
  for (const std::string& network : entries_of(options.peers))
    peers += "\n        - ipBlock: {cidr: " + yaml_string(network) + "}";
  for (const std::string& name : entries_of(options.clients))
    clients += "\n        - namespaceSelector:\n            matchLabels: {kubernetes.io/metadata.name: " +
               yaml_string(name) + "}";
  return fill_in(kNetworkTemplate, values);
}

}  // namespace atolldb::tools
