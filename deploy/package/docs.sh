#!/bin/bash
# Installs the pages for users, and the example files that they link, below the directory $1, which stands for /usr/share.
# It needs GNU's sed and coreutils.
set -euo pipefail
share=$(realpath -m "$1")
doc=$share/doc/mailquorum
cd "$(dirname "$0")/../.."

for_developers='decision|dependencies|design|measurements'
mapfile -t pages < <(printf '%s\n' docs/*.md | grep -Ev "^docs/($for_developers)\.md")
install -Dm644 -t "$doc" deploy/RUNBOOK.md "${pages[@]}" coordinator/web/openapi.json
install -Dm644 deploy/README.md "$doc/packages.md"
for folder in examples images providers; do
	install -Dm644 -t "$doc/$folder" "docs/$folder"/*
done
install -Dm644 -t "$share/mailquorum" dashboards/*.json dashboards/{alerts,provisioning,scrape}.yml deploy/{compose.yaml,nginx.conf}
install -Dm644 -t "$share/mailquorum/ansible" deploy/ansible/mailquorum.yml

# The package has another layout than the source, so the links change. One to a developers' page says where that is.
sed -i -E '
	s#\]\(\.\./docs/#](#g
	s@\[([^]]*)\]\((\.\./)*(('"$for_developers"')(/[a-z]+)?\.md)[^)]*\)@\1 (`docs/\3` in the source)@g
	s#\]\(\.\./coordinator/web/openapi#](openapi#g
	s#\.\./deploy/RUNBOOK#RUNBOOK#g
	s#\.\./deploy/README#packages#g
	s#\]\(\.\./(dashboards|deploy)#](../../mailquorum#g
	s#\]\((compose\.yaml|ansible/)#](../../mailquorum/\1#g
' "$doc"/*.md "$doc"/*/*.md
