{{/* The flags, as a YAML list. They are the same for every pod and for its whole life; the kubelet expands $(POD). */}}
{{- define "troupe.flags" -}}
{{- $name := include "troupe.name" . -}}
{{- $domain := include "troupe.domain" . -}}
{{- $scheme := include "troupe.scheme" . -}}
{{- $members := list -}}
{{- range until (int .Values.size) -}}
  {{- $members = append $members (printf "%s-%d=%s://%s-%d.%s:2380" $name . $scheme $name . $domain) -}}
{{- end -}}
- --name=$(POD)
- --data-dir=/var/lib/etcd/data
- --listen-client-urls={{ $scheme }}://0.0.0.0:2379
- --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
- --listen-metrics-urls=http://0.0.0.0:2381
- --advertise-client-urls={{ $scheme }}://$(POD).{{ $domain }}:2379
- --initial-advertise-peer-urls={{ $scheme }}://$(POD).{{ $domain }}:2380
- --initial-cluster={{ join "," $members }}
- --initial-cluster-state=auto
- --initial-cluster-token={{ $domain }}
- --auto-compaction-retention=1h
- --auto-defrag-percent=40
{{- with .Values.leaderPriorities }}
  {{- $priorities := list }}
  {{- range $i, $priority := . }}
    {{- $priorities = append $priorities (printf "%s-%d=%d" $name $i (int $priority)) }}
  {{- end }}
- --leader-priorities={{ join "," $priorities }}
{{- end }}
{{- if eq $scheme "https" }}
- --cert-file=/etc/troupe/tls/tls.crt
- --key-file=/etc/troupe/tls/tls.key
  {{- if .Values.tls.clientCertAuth }}
- --trusted-ca-file=/etc/troupe/tls/ca.crt
- --client-cert-auth
  {{- end }}
- --peer-cert-file=/etc/troupe/peer-tls/tls.crt
- --peer-key-file=/etc/troupe/peer-tls/tls.key
- --peer-trusted-ca-file=/etc/troupe/peer-tls/ca.crt
- --peer-client-cert-auth
  {{- /* A peer proves itself by the name in its certificate. DNS learns a new pod's address too late for that. */}}
- --peer-cert-allowed-hostname={{ $name }}-0.{{ $domain }}
- --peer-skip-client-san-verification
{{- end }}
{{- with .Values.backup }}
  {{- if or .url .claim }}
- {{ printf "--backup-url=%s" (.url | default "/var/lib/backup/archive") | quote }}
- --backup-retention={{ .retention }}
  {{- end }}
  {{- if .credentialsSecret }}
- --backup-credentials-file=/etc/troupe/backup/credentials
  {{- end }}
  {{- with .encryptTo }}
- --backup-encrypt-to={{ join "," . }}
  {{- end }}
{{- end }}
{{- with .Values.restore }}
  {{- if .moment }}
    {{- /* A number from a file is a float, which would be printed as 1e+09. */}}
- {{ printf "--initial-restore=%v" (ternary .moment (int64 .moment) (kindIs "string" .moment)) | quote }}
    {{- with .users }}
- --initial-restore-users={{ . }}
    {{- end }}
    {{- with .chain }}
- {{ printf "--initial-restore-chain=%s" . | quote }}
    {{- end }}
    {{- if .identitySecret }}
- --initial-restore-identity-file=/etc/troupe/restore/identity
    {{- end }}
  {{- end }}
{{- end }}
{{- range .Values.extraArgs }}
- {{ quote . }}
{{- end }}
{{- end }}
