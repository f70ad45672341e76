{{/* The name of the StatefulSet and of its headless Service. Kubernetes appends to it, so it is kept short. */}}
{{- define "troupe.name" -}}
{{- $name := ternary .Release.Name (printf "%s-troupe" .Release.Name) (contains "troupe" .Release.Name) -}}
{{- if gt (len $name) 52 }}{{ fail (printf "the name %s has more than 52 characters" $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{/* A pod's host name is POD.DOMAIN. */}}
{{- define "troupe.domain" -}}
{{ include "troupe.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "troupe.scheme" -}}
{{ if or .Values.tls.secret .Values.tls.certManager.issuerRef }}https{{ else }}http{{ end }}
{{- end }}

{{/* The Prometheus job. The alert rules and the dashboard need one for each cluster, with "troupe" in its name. */}}
{{- define "troupe.job" -}}
{{ .Release.Namespace }}/{{ include "troupe.name" . }}
{{- end }}

{{- define "troupe.selector" -}}
app.kubernetes.io/name: troupe
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "troupe.labels" -}}
{{ include "troupe.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "troupe-%s" .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "troupe.monitoringLabels" -}}
{{ merge (dict) .Values.monitoring.labels (include "troupe.labels" . | fromYaml) | toYaml }}
{{- end }}
