# The release script runs nfpm in a directory with the contents of the archive and a copy of this directory.
name: troupe
arch: ${ARCH}
version: ${VERSION}
release: ${REVISION}
section: database
priority: optional
maintainer: troupe maintainers
license: Apache-2.0
description: |-
  replicated key-value store compatible with etcd v3
  Contains the server troupe, the client troupectl and a systemd unit.
depends: [passwd]
contents:
  - {src: troupe, dst: /usr/bin/troupe}
  - {src: troupectl, dst: /usr/bin/troupectl}
  - {src: troupe.service, dst: /usr/lib/systemd/system/troupe.service}
  - {src: troupe.yaml, dst: /etc/troupe/troupe.yaml, type: config}
  - {src: completions/troupectl.bash, dst: /usr/share/bash-completion/completions/troupectl}
  - {src: completions/troupectl.zsh, dst: /usr/share/zsh/vendor-completions/_troupectl}
  - {src: completions/troupectl.fish, dst: /usr/share/fish/vendor_completions.d/troupectl.fish}
  - {src: LICENSE, dst: /usr/share/doc/troupe/copyright}
  - {src: THIRD-PARTY-LICENSES, dst: /usr/share/doc/troupe/THIRD-PARTY-LICENSES}
  - {src: README.md, dst: /usr/share/doc/troupe/README.md}
  - {src: CHANGELOG.md, dst: /usr/share/doc/troupe/CHANGELOG.md}
  - {src: SECURITY.md, dst: /usr/share/doc/troupe/SECURITY.md}
  - {src: docs/, dst: /usr/share/doc/troupe/docs}
scripts:
  postinstall: debian/postinst
  preremove: debian/prerm
  postremove: debian/postrm
