{{- if .Values.monitoring.serviceMonitor -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "troupe.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "troupe.monitoringLabels" . | nindent 4 }}
spec:
  selector:
    # The headless Service also lists the pods that are not ready.
    matchLabels: {{- include "troupe.selector" . | nindent 6 }}
      app.kubernetes.io/component: members
  endpoints:
    - port: metrics
      interval: {{ .Values.monitoring.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "troupe.job" . | quote }}}
      {{- if .Values.monitoring.dropSeries }}
      metricRelabelings:
        {{- .Files.Get "files/drop-series.yaml" | replace "source_labels" "sourceLabels" | trim | nindent 8 }}
      {{- end }}
{{- end }}
