{{/* The fields that the members' pods share with those that check a backup or restore a snapshot. */}}
{{- define "troupe.podSettings" -}}
automountServiceAccountToken: false
# Service links are variables named TROUPE_*, which the server would take for settings.
enableServiceLinks: false
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch"
  "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.openShift }}
  {{- $security = merge $security (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) }}
{{- end }}
{{- range $key, $value := .Values.podSecurityContext }}{{ $_ := set $security $key $value }}{{ end }}
securityContext: {{ toJson $security }}
{{- range $key := list "nodeSelector" "tolerations" "serviceAccountName" }}
  {{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
  {{- end }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "troupe.containerSettings" -}}
{{- with .Values.image -}}
image: {{ printf "%s:%s" .repository (.tag | default $.Chart.AppVersion) | quote }}
imagePullPolicy: {{ .pullPolicy | default (ternary "Never" "IfNotPresent" (eq .repository "troupe")) }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The labels of a pod that is no member. The Services and the disruption budget must not select it. */}}
{{- define "troupe.toolLabels" -}}
app.kubernetes.io/name: troupectl
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The spec of a member's claim. */}}
{{- define "troupe.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ .Values.storage.size }}}
{{- end }}
