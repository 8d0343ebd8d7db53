"""What users deploy: the Helm chart, plain manifests, alerts and dashboards."""
