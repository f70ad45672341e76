{{- $backup := .Values.backup }}
{{- if or $backup.url $backup.claim }}
{{- /* After `helm upgrade --reuse-values` from an older chart, there are no such values. */}}
{{- $verify := $backup.verify | default dict }}
{{- $identity := $verify.identitySecret | default .Values.restore.identitySecret }}
{{- $resources := dict "requests" (dict "cpu" "100m" "memory" "256Mi") "limits" (dict "memory" "2Gi") -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "troupe.name" . | trunc 45 }}-verify
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
spec:
  schedule: {{ $verify.schedule | default "@daily" | quote }}
  suspend: {{ not $verify.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      # A check that cannot start must fail, or it would silently hold up all later ones.
      activeDeadlineSeconds: 86400
      template:
        metadata:
          labels: {{- include "troupe.toolLabels" . | nindent 12 }}
          {{- with .Values.podAnnotations }}
          annotations: {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          {{- include "troupe.podSettings" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: troupectl
              {{- include "troupe.containerSettings" . | nindent 14 }}
              command: [troupectl, backup, verify{{ with $verify.maxAge }}, --max-age={{ . }}{{ end }}]
              args:
                - {{ printf "--url=%s" ($backup.url | default "/var/lib/backup/archive") | quote }}
                {{- if $backup.credentialsSecret }}
                - --credentials-file=/etc/troupe/backup/credentials
                {{- end }}
                {{- if $identity }}
                - --identity-file=/etc/troupe/restore/identity
                {{- end }}
              {{- with .Values.extraEnv }}
              env: {{- toYaml . | nindent 16 }}
              {{- end }}
              resources: {{ $verify.resources | default $resources | toJson }}
              volumeMounts:
                - {name: scratch, mountPath: /tmp}
                {{- if $backup.claim }}
                - {name: archive, mountPath: /var/lib/backup, readOnly: true}
                {{- end }}
                {{- if $backup.credentialsSecret }}
                - {name: backup, mountPath: /etc/troupe/backup, readOnly: true}
                {{- end }}
                {{- if $identity }}
                - {name: restore, mountPath: /etc/troupe/restore, readOnly: true}
                {{- end }}
          volumes:
            {{- /* storage.size is no bound for the copy: it stays as it was when the claims are enlarged. */}}
            - {name: scratch, emptyDir: {}}
            {{- with $backup.claim }}
            - {name: archive, persistentVolumeClaim: {claimName: {{ quote . }}}}
            {{- end }}
            {{- with $backup.credentialsSecret }}
            - {name: backup, secret: {secretName: {{ quote . }}, defaultMode: 288}} # 0440
            {{- end }}
            {{- with $identity }}
            - {name: restore, secret: {secretName: {{ quote . }}, optional: true, defaultMode: 288}}
            {{- end }}
{{- end }}
