{{- if not .Values.existingSecret }}
{{- /* An upgrade keeps the secret. Otherwise old and new peers could not connect to each other. */}}
{{- $new := printf "scope1-%s" (randBytes 32 | b64dec | b32enc | trimAll "=" | lower) | b64enc }}
apiVersion: v1
kind: Secret
metadata:
  name: scope-generated
  namespace: {{ .Release.Namespace }}
data:
  join.secret: {{ dig "data" "join.secret" $new (lookup "v1" "Secret" .Release.Namespace "scope-generated") }}
{{- end }}
