{{/* Refuses values that contradict each other, and those for which the schema could not name the remedy. */}}
{{- define "troupe.checkValues" -}}
{{- $v := .Values -}}
{{- $backup := or $v.backup.url $v.backup.claim -}}
{{- if and $v.tls.secret $v.tls.certManager.issuerRef -}}
  {{- fail "set only one of tls.secret and tls.certManager.issuerRef" -}}
{{- else if and $v.tls.peerSecret (eq (include "troupe.scheme" .) "http") -}}
  {{- fail "tls.peerSecret needs tls.secret or tls.certManager.issuerRef" -}}
{{- else if and $v.backup.url $v.backup.claim -}}
  {{- fail "set only one of backup.url and backup.claim" -}}
{{- else if not (regexMatch `^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+|[1-9][0-9]{0,3}[dw]([0-9]+[dh])*)$`
  (toString $v.backup.retention)) -}}
  {{- fail (printf "backup.retention=%v must be a number with a unit, such as 36h, 7d or 2w, or 0 to keep all"
    $v.backup.retention) -}}
{{- else if and $v.backup.credentialsSecret (not $v.backup.url) -}}
  {{- fail "backup.credentialsSecret needs backup.url" -}}
{{- else if and (or $v.backup.encryptTo $v.restore.moment) (not $backup) -}}
  {{- fail "backup.encryptTo and restore.moment need backup.url or backup.claim" -}}
{{- else if and $v.restore.moment $v.backup.encryptTo (not $v.restore.identitySecret) -}}
  {{- fail "restoring an encrypted backup needs restore.identitySecret" -}}
{{- else if and $v.monitoring.alerts (not $v.monitoring.serviceMonitor) -}}
  {{- fail "monitoring.alerts needs monitoring.serviceMonitor, whose job the rules select" -}}
{{- end -}}
{{- end }}

{{/* Refuses changes that would cost a running cluster its quorum. Under `helm template`, lookup finds nothing. */}}
{{- define "troupe.checkUpgrade" -}}
{{- $name := include "troupe.name" . -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  {{- $listen := printf "--listen-peer-urls=%s://0.0.0.0:2380" (include "troupe.scheme" $) -}}
  {{- if not (has $listen (first .spec.template.spec.containers).args) -}}
    {{- fail "TLS cannot be turned on or off in an installed cluster, whose members know each other by their URLs" -}}
  {{- end -}}
  {{- range untilStep (int $.Values.size) (int .spec.replicas) 1 -}}
    {{- $pod := printf "%s-%d" $name . -}}
    {{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace $pod) -}}
      {{- if and (eq .type "Ready") (eq .status "True") -}}
        {{- fail (printf "size=%v would stop %s, which is still a member: run `troupectl member remove` first"
          $.Values.size $pod) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}
