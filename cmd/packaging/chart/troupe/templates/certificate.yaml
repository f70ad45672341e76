{{- if .Values.tls.certManager.issuerRef }}
{{- $name := include "troupe.name" . -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "troupe.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-tls
  issuerRef: {{ toJson .Values.tls.certManager.issuerRef }}
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  usages: [digital signature, server auth, client auth]
  dnsNames:
    {{- range list "" ".cluster.local" }}
    - "*.{{ include "troupe.domain" $ }}{{ . }}"
    - {{ $name }}-client.{{ $.Release.Namespace }}.svc{{ . }}
    {{- end }}
    - {{ $name }}-client.{{ .Release.Namespace }}
    - {{ $name }}-client
    {{- range .Values.tls.certManager.dnsNames }}
    - {{ quote . }}
    {{- end }}
{{- end }}
