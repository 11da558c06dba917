{{- if and .Values.insecure (not .Values.gossipKeySecret) }}
{{- $name := printf "%s-gossip" (include "polycast.name" .) -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
data:
  # An upgrade keeps the key. With a new one, replaced pods could not talk to the others.
  key: {{ dig "data" "key" (randBytes 32 | b64enc) (lookup "v1" "Secret" .Release.Namespace $name) | quote }}
{{- end }}
