// The backups of a region: their volume, the hourly job, and a stopped pod from which an operator restores.

#include "crdt/base/edited_line.h"
#include "tools/atoll/deploy/kubernetes_manifests.h"

namespace atolldb::tools {
namespace {

constexpr std::string_view kBackupTemplate = R"(apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: @NAME@-backup
  namespace: @NAMESPACE@
  labels: @BACKUP_LABELS@
spec:
  accessModes: [ReadWriteOnce]@BACKUP_CLASS@
  resources:
    requests: {storage: @BACKUP_SIZE@}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: @NAME@-backup
  namespace: @NAMESPACE@
  labels: @BACKUP_LABELS@
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 1800
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job that hangs must not keep all later jobs from starting.
      activeDeadlineSeconds: 43200
      template:
        metadata:
          labels: @BACKUP_LABELS@
        spec:
          restartPolicy: Never@BACKUP_POD@
---
# Scale this Deployment to 1 to list, copy or restore the backups.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: @NAME@-restore
  namespace: @NAMESPACE@
  labels: @RESTORE_LABELS@
spec:
  replicas: 0
  strategy: {type: Recreate}
  selector:
    matchLabels: @RESTORE_LABELS@
  template:
    metadata:
      labels: @RESTORE_LABELS@
    spec:
          terminationGracePeriodSeconds: 1@RESTORE_POD@
---
)";

constexpr std::string_view kBackupPodTemplate = R"(
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext: @POD_SECURITY@
          containers:
            - name: atoll
              image: @IMAGE@
              imagePullPolicy: IfNotPresent
              command: @COMMAND@
              env:
                - {name: TMPDIR, value: /backups}@KEY_VARIABLE@@STORE_VARIABLES@
              resources:
                requests: {cpu: 100m, memory: 256Mi}
              securityContext: @CONTAINER_SECURITY@
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: config, mountPath: /etc/atoll, readOnly: true}@KEY_MOUNT@
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: @NAME@-backup}
            - name: config
              configMap: {name: @NAME@}@KEY_VOLUME@)";

}  // namespace

std::string backup_objects(const RegionObjects& objects, const KubernetesOptions& options,
                           Placeholders values) {
  const auto with_key = [&](const std::string& text) { return objects.backup_key.empty() ? "" : text; };
  values["KEY_VARIABLE"] =
      with_key("\n                - {name: ATOLL_KEY, value: /run/secrets/atoll/backup.key}");
  values["KEY_MOUNT"] =
      with_key("\n                - {name: key, mountPath: /run/secrets/atoll, readOnly: true}");
  values["KEY_VOLUME"] =
      with_key("\n            - name: key\n              secret: {secretName: " + objects.name() +
               ".backup, defaultMode: 288}");
  std::string encryption;
  for (const std::string& key : entries_of(options.backup_recipients))
    encryption.append(", --encrypt-to, ").append(edited_line(key));
  const std::string& location = options.backup_location;
  const bool has_store = location != kOptionOff;
  values["STORE_VARIABLES"] =
      has_store ? "\n              envFrom: [{secretRef: {name: atoll-backup-store}}]" : "";
  const std::string folder =
      has_store ? yaml_string(location + (location.ends_with('/') ? "" : "/") + objects.name())
                : "/backups/atoll";
  values["COMMAND"] = "[atoll, backup, --to, " + folder +
                      (objects.is_site ? "" : ", --region, " + yaml_string(objects.region)) +
                      ", --keep, 14d" + encryption + "]";
  values["BACKUP_POD"] = fill_in(kBackupPodTemplate, values);
  values["COMMAND"] = R"([sleep, "2147483647"])";
  values["RESTORE_POD"] = fill_in(kBackupPodTemplate, values);
  values["BACKUP_LABELS"] = labels_of(objects, "atoll-backup", ", app.kubernetes.io/component: backup");
  values["RESTORE_LABELS"] = labels_of(objects, "atoll-backup", ", app.kubernetes.io/component: restore");
  values["BACKUP_SIZE"] = options.backup;
  values["BACKUP_CLASS"] = storage_class_line(options.backup_class, 2);
  return fill_in(kBackupTemplate, values);
}

}  // namespace atolldb::tools
