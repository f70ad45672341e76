{{- if .Values.monitoring.alerts -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "troupe.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "troupe.monitoringLabels" . | nindent 4 }}
spec:
  {{- $job := printf "job=%q" (include "troupe.job" .) }}
  {{- .Files.Get "files/alerts.yaml" | replace `job=~".*troupe.*"` $job | fromYaml | toYaml | nindent 2 }}
{{- end }}
