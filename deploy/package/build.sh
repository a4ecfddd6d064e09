#!/bin/bash
# Builds the packages; `make package` runs it. It needs Go, git, and GNU's tar, gzip, sed and coreutils.
#
#   ARCHES   Go's names of the architectures; default: amd64 arm64
#   FORMATS  default: deb rpm apk oci
#   VERSION  default: the one in the source
#   DIST     the output directory; default: dist
#
# One commit always gives the same bytes: the file go-version names the program's compiler, and go.mod that of the tools. Every file has the commit's
# time (or SOURCE_DATE_EPOCH), and no path, owner, umask or host name enters a package.
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022
GO=${GO:-go}
DIST=$(realpath -m "${DIST:-dist}")
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
VERSION=${VERSION:-$(sed -n 's/^var version = "\(.*\)"$/\1/p' cmd/root.go)}
GOTOOLCHAIN=go$(sed -n 's/^go //p' go.mod)
export SOURCE_DATE_EPOCH VERSION GOTOOLCHAIN ARCH LC_ALL=C TZ=UTC
export CGO_ENABLED=0 GOFLAGS='-trimpath -buildvcs=false' GOAMD64=v1 GOARM64=v8.0 GOEXPERIMENT=
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
share=$work/usr/share doc=$work/usr/share/doc/mailquorum

pack() { tar --create --format=ustar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner "$@"; }

# add_blob TYPE saves standard input in the image, and prints the fields of its descriptor.
add_blob() {
	local sum
	sum=$(tee "$work/blob.$1" | sha256sum | cut -d' ' -f1)
	printf '"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%s","size":%d' "$1" "$sum" "$(wc -c <"$work/blob.$1")"
	mv "$work/blob.$1" "$work/image/blobs/sha256/$sum"
}

# write_image FILE writes an OCI image layout (image-spec 1.1) with one layer.
write_image() {
	rm -rf "$work/image"
	mkdir -p "$work"/{image/blobs/sha256,etc/mailquorum,var/lib/mailquorum,tmp}
	$GO run ./deploy/package/roots | install -Dm644 /dev/stdin "$work/etc/ssl/certs/ca-certificates.crt"
	pack -C "$work" -f "$work/layer" etc/ssl usr/bin usr/share/doc
	tar --append -C "$work" -f "$work/layer" --format=ustar --mtime="@$SOURCE_DATE_EPOCH" --owner=65532 --group=65532 --numeric-owner --mode=700 \
		etc/mailquorum var/lib/mailquorum tmp
	local layer config manifest
	layer=$(add_blob layer.v1.tar <"$work/layer")
	config=$(add_blob config.v1+json <<-END
		{"os":"linux","architecture":"$ARCH","created":"$(date -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)",
		"rootfs":{"type":"layers","diff_ids":["sha256:$(sha256sum <"$work/layer" | cut -d' ' -f1)"]},
		"config":{"User":"65532:65532","Entrypoint":["/usr/bin/mailquorum"],"Cmd":["run"],"WorkingDir":"/tmp","Env":["PATH=/usr/bin"],
		"Volumes":{"/var/lib/mailquorum":{}}}}
	END
	)
	manifest=$(add_blob manifest.v1+json <<<"{\"schemaVersion\":2,\"mediaType\":\"application/vnd.oci.image.manifest.v1+json\",\"config\":{$config},\"layers\":[{$layer}]}")
	cat >"$work/image/index.json" <<-END
		{"schemaVersion":2,"manifests":[{$manifest,
		"annotations":{"org.opencontainers.image.ref.name":"$VERSION","io.containerd.image.name":"localhost/mailquorum:$VERSION"}}]}
	END
	echo '{"imageLayoutVersion":"1.0.0"}' >"$work/image/oci-layout"
	# Docker's classic image store reads only this file.
	echo "[{\"RepoTags\":[\"localhost/mailquorum:$VERSION\"],\"Config\":\"$(blob_path "$config")\",\"Layers\":[\"$(blob_path "$layer")\"]}]" >"$work/image/manifest.json"
	pack -C "$work/image" -f "$1" blobs index.json manifest.json oci-layout
}

blob_path() { sed -E 's|.*"sha256:([0-9a-f]+)".*|blobs/sha256/\1|' <<<"$1"; }

mkdir -p "$DIST"
$GO run ./cmd/manual "$share"
gzip -9n "$share"/man/man1/*
deploy/package/docs.sh "$share"
gzip -9n <CHANGELOG.md >"$doc/NEWS.gz"
# Debian wants a changelog of its own format.
printf 'mailquorum (%s) unstable; urgency=medium\n\n  * See NEWS.gz.\n\n -- %s  %s\n' "$VERSION" \
	"$(sed -n 's/^maintainer: //p' deploy/package/nfpm.yaml)" "$(date -R -d "@$SOURCE_DATE_EPOCH")" | gzip -9n >"$doc/changelog.gz"
install -Dm644 -t "$work/units" deploy/systemd/*.{service,timer}
install -m644 -t "$work" deploy/package/{nfpm.yaml,postinstall.sh,preremove.sh}

for ARCH in ${ARCHES:-amd64 arm64}; do
	name=$DIST/mailquorum_${VERSION}_$ARCH
	GOTOOLCHAIN=go$(cat deploy/package/go-version) GOOS=linux GOARCH=$ARCH \
		$GO build -ldflags "-s -X mailquorum/cmd.version=$VERSION" -o "$work/usr/bin/mailquorum" .
	$GO run ./deploy/package/inventory "$work/usr/bin/mailquorum" "$VERSION" "$doc"
	cp "$doc/sbom.cdx.json" "$name.cdx.json"
	find "$work" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
	for format in ${FORMATS:-deb rpm apk oci}; do
		if [[ $format == oci ]]; then
			write_image "$name.oci.tar"
		else
			$GO -C "$work" run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0 package --target "$name.$format" >/dev/null
		fi
	done
done
cd "$DIST"
sha256sum "mailquorum_${VERSION}_"* | tee SHA256SUMS
