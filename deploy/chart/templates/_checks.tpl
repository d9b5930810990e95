{{- /* Refuses values that cannot work or cannot be safe. values.schema.json checks names and types. */ -}}
{{- define "etched.checks" -}}
{{- $values := .Values -}}
{{- if not $values.image.repository -}}
  {{- fail "image.repository is empty; push the image to your registry, and set it to REGISTRY/etched" -}}
{{- end -}}

{{- if or (lt (int $values.replicas) 3) (gt (int $values.replicas) 5) -}}
  {{- fail (printf "replicas is %d; set it to 3, 4 or 5. Kubernetes stops surplus pods at once, and only between these sizes do the remaining ones always have a quorum" (int $values.replicas)) -}}
{{- end -}}

{{- $name := include "etched.name" . -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) -}}
  {{- fail (printf "%q cannot be the name of a Service and a StatefulSet; set fullnameOverride to at most 52 lowercase letters, digits and hyphens, beginning with a letter" $name) -}}
{{- end -}}

{{- range $key, $url := dict "backup.url" (regexReplaceAll "^none$" $values.backup.url "") "restore.url" $values.restore.url -}}
  {{- if hasPrefix "file:" $url -}}
    {{- if not (and $values.backup.existingClaim (regexMatch "^file:///backup(/|$)" $url)) -}}
      {{- fail (printf "%s is %s, which the pods do not share; set backup.existingClaim, and use file:///backup" $key $url) -}}
    {{- end -}}
  {{- else if and $url (not (regexMatch "^(s3|gs|az)://[^/]" $url)) -}}
    {{- fail (printf "%s is %s; use file:///backup, or BUCKET/PREFIX after s3://, gs:// or az://" $key $url) -}}
  {{- end -}}
{{- end -}}
{{- if and (or $values.restore.at $values.restore.clusterId) (not $values.restore.url) -}}
  {{- fail "restore.url is empty, so the cluster would begin without data; set it, or remove restore.at and restore.clusterId" -}}
{{- end -}}

{{- $certManager := $values.tls.certManager -}}
{{- if and (or $certManager.issuerRef $certManager.extraDnsNames) (not $certManager.enabled) -}}
  {{- fail "the values under tls.certManager have no effect; set tls.certManager.enabled, or remove them" -}}
{{- end -}}
{{- if and $certManager.issuerRef (not $certManager.issuerRef.name) -}}
  {{- fail "tls.certManager.issuerRef has no name; add it" -}}
{{- end -}}

{{- range $values.extraArgs -}}
  {{- if not (regexMatch "^--[a-z0-9-]+(=|$)" .) -}}
    {{- fail (printf "extraArgs has %q; write each item as --flag=value" .) -}}
  {{- end -}}
  {{- $flag := regexFind "^[^=]+" . -}}
  {{- if has $flag (list "--force-new-cluster" "--unsafe-no-fsync" "--strict-reconfig-check") -}}
    {{- fail (printf "extraArgs has %s, which would apply to every pod and can lose acknowledged writes; remove it" $flag) -}}
  {{- end -}}
  {{- if regexMatch "^--(name|data-dir|wal-dir|config-file|members-file|replace-lost-member|enable-auth|(initial|discovery|listen|backup)-.*)$" $flag -}}
    {{- fail (printf "extraArgs has %s, which the chart controls; remove it, and see values.yaml" $flag) -}}
  {{- end -}}
{{- end -}}
{{- range $values.extraEnv -}}
  {{- if hasPrefix "ETCD_" .name -}}
    {{- fail (printf "extraEnv has %s, which stands for a flag; put the flag into extraArgs" .name) -}}
  {{- end -}}
{{- end -}}
{{- range $label, $_ := $values.podLabels -}}
  {{- if has $label (list "app.kubernetes.io/name" "app.kubernetes.io/instance") -}}
    {{- fail (printf "podLabels has %s, by which the chart finds its pods; remove it" $label) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
