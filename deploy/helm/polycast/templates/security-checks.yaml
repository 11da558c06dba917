{{- /* Refuses values that would change a release's security without the operator's word. Without a cluster to ask, the lookup is empty. */}}
{{- $name := include "polycast.name" . }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "seeds.yaml" "" | fromYaml }}
{{- $wasOpen := and $installed.insecure (hasKey $installed "gossip-key-file") }}
{{- $secured := toString .Values.secured }}
{{- if .Values.insecure }}
{{- if and $installed (not $wasOpen) }}
{{- fail "This release is secured, and its machines would stay so in spite of insecure=true. To open it, remove the release, the seeds' volumes, and the folder trust of agents.dataDirectory on each node." }}
{{- else if eq $secured "true" }}
{{- fail "The values insecure=true and secured=true contradict each other. Set insecure=false for a secured cluster, or remove secured." }}
{{- end }}
{{- else if and (ne (toString .Values.insecure) "false") (ne $secured "true") (or $wasOpen (eq $secured "false") .Values.gossipKeySecret) }}
{{- fail "This release, or its values, are those of a cluster that is not secured. Set insecure=false to secure it, or insecure=true to let every pod read contents and order deliveries. Files, images and names stay either way." }}
{{- else if lt (int .Values.seeds.replicas) 1 }}
{{- fail "A secured cluster needs a seed: set seeds.replicas to 1 or more." }}
{{- end }}
