#!/bin/bash
# Installs the manual, and the example files that it links, below the directory $1, which stands for /usr/share.
# It needs GNU's sed and coreutils.
set -euo pipefail
share=$(realpath -m "$1")
doc=$share/doc/mailquorum
cd "$(dirname "$0")/../.."

install -Dm644 -t "$doc" deploy/RUNBOOK.md docs/*.md coordinator/web/openapi.json
install -Dm644 deploy/README.md "$doc/packages.md"
for folder in design examples images providers; do
	install -Dm644 -t "$doc/$folder" "docs/$folder"/*
done
install -Dm644 -t "$share/mailquorum" dashboards/*.json dashboards/{alerts,provisioning,scrape}.yml deploy/{compose.yaml,nginx.conf}
install -Dm644 -t "$share/mailquorum/ansible" deploy/ansible/mailquorum.yml

# The package has another layout than the source, so the links change. A link to a test becomes plain text.
sed -i -E '
	s#\[([^]]*)\]\((\.\./)+(tests|[a-z/]+/testdata)/[^)]*\)#\1#g
	s#\]\(\.\./docs/#](#g
	s#\]\(\.\./coordinator/web/openapi#](openapi#g
	s#\.\./deploy/RUNBOOK#RUNBOOK#g
	s#\.\./deploy/README#packages#g
	s#\]\(\.\./(dashboards|deploy)#](../../mailquorum#g
	s#\]\((compose\.yaml|ansible/)#](../../mailquorum/\1#g
' "$doc"/*.md "$doc"/*/*.md
