//go:build kubernetes

package platforms

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"troupe/integration/harness"
)

const kubernetesVersion = "v1.34.3"

var (
	version = readVersion()
	// troupeTag is the tag that docs/kubeadm.md prescribes. newerTag is higher as a semantic version.
	troupeTag = "3.7.999-troupe." + version
	newerTag  = troupeTag + ".1"
)

var etcdReleases = map[string]struct {
	kind harness.Kind
	tag  string
}{"3.5": {harness.Etcd35, "3.5.37-0"}, "3.6": {harness.Etcd36, "3.6.12-0"}}

// readVersion reads the same line as the release script. Its package is internal to cmd.
func readVersion() string {
	const path = "cmd/internal/buildinfo/version.go"
	text, err := os.ReadFile(inRepository(path))
	if err != nil {
		panic(err)
	}
	match := regexp.MustCompile(`(?m)^const Number = "(.+)"$`).FindSubmatch(text)
	if match == nil {
		panic("no version in " + path)
	}
	return string(match[1])
}

// These scripts collect what the machines find in /shared. With both packages, bin has the image's programs.
const (
	shareDeb = `cp "$RELEASE/troupe_${VERSION}_amd64.deb" dist
dpkg-deb --fsys-tarfile dist/*.deb | tar -x -C bin --strip-components=3 ./usr/bin/{troupe,troupectl}`
	shareImage = `cp "$RELEASE/troupe-$VERSION-image-amd64.tar" dist
ln dist/*.tar images/troupe.tar
tar -xOf images/troupe.tar layer.tar | tar -xi -C bin --strip-components=3 usr/local/bin/{troupe,troupectl,etcdctl}`
	shareControlPlane = `cp "$SCRIPTS/node" .
image pause pause:3.10.1 "$BASE/bin/busybox"
for program in kube-{apiserver,controller-manager,scheduler}; do
  image $program $program:$KUBERNETES_VERSION "$KUBERNETES/opt/kubernetes/bin/$program"
done`
	shareMoveImages = `image etcd-old "etcd:$ETCD_TAG" "$PWD/bin/etcd-old"
image troupe-newer "etcd:$NEWER_TAG" "$PWD/bin/troupe-newer" "$PWD"/bin/{etcdctl,troupectl}`
	// last.deb has another troupe.yaml, so that dpkg would ask about the edited one.
	shareOtherDebs = `mkdir other
repack() { sed -i "/^Version:/$2" tree/DEBIAN/control; dpkg-deb -Znone --build tree "other/$1.deb" >/dev/null; }
dpkg-deb --raw-extract dist/*.deb tree
repack next 's/$/.1/'
cp "$DAEMON" tree/usr/bin/troupe
cp "$CTL" tree/usr/bin/troupectl
echo '# of the last release' >>tree/etc/troupe/troupe.yaml
repack last "s/ .*/ $("$DAEMON" --version | awk '/^troupe Version:/ {print $3}')-1/"
rm -r tree`
	// sharePrelude runs before each of them.
	sharePrelude = `mkdir -p shared/{bin,dist,images}
cd shared
image() { echo "localhost/$2"; "$SCRIPTS/image" "$BASE" "$PWD/images/$1.tar" "localhost/$2" "${@:3}"; }
`
)

// prepare does all that needs the network or a compiler, as far as the chosen tests need it.
func prepare(ctx context.Context, wanted needs) error {
	old, known := etcdReleases[*etcdMinor]
	if !known {
		return fmt.Errorf("etcd=%s is neither 3.5 nor 3.6", *etcdMinor)
	}
	for _, s := range []struct {
		name      string
		neededFor needs
		run       func() error
	}{
		{"Debian's root file system", wanted, func() error { return provideLayer(ctx, "base", "debootstrap") }},
		{"Kubernetes", needKubernetes, func() error { return provideLayer(ctx, "kubernetes", "micromamba") }},
		{"the release", wanted, func() error { return buildRelease(ctx, wanted) }},
		{"the Debian package", needDeb, func() error { return share(ctx, shareDeb) }},
		{"two other versions of it", needOtherDebs, func() error { return shareOtherVersions(ctx) }},
		{"three releases of etcd", needEtcds, func() error { return shareEtcds(ctx) }},
		{"the image", needImage, func() error { return share(ctx, shareImage) }},
		{"the newer build", needNewer, func() error { return shareProgram(ctx, harness.Troupe, "troupe-newer") }},
		{"the images of a control plane", needKubernetes, func() error { return share(ctx, shareControlPlane) }},
		{"etcd " + *etcdMinor, needMoveImages, func() error { return shareProgram(ctx, old.kind, "etcd-old") }},
		{"the images of a move", needMoveImages, func() error { return share(ctx, shareMoveImages, "ETCD_TAG="+old.tag) }},
	} {
		if !wanted.has(s.neededFor) {
			continue
		}
		fmt.Println("== preparing", s.name)
		began := time.Now()
		if err := s.run(); err != nil {
			return fmt.Errorf("preparing %s: %w", s.name, err)
		}
		fmt.Printf("== ok: %s (%.0f s)\n", s.name, time.Since(began).Seconds())
	}
	return nil
}

// provideLayer links a layer of the machines' root from the cache, where it is made once for each text of its script.
func provideLayer(ctx context.Context, name, neededProgram string) error {
	recipe, err := os.ReadFile(script(name))
	if err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	layer := fmt.Sprintf("%s/troupe-platforms/%s-%.6x", cache, name, sha256.Sum256(recipe))
	if _, err := os.Stat(layer); err != nil {
		if err := lookPaths(neededProgram); err != nil {
			return err
		}
		unfinished := layer + "." + filepath.Base(workDir())
		err := runAloud(contained(ctx, script(name), unfinished))
		if err == nil {
			err = os.Rename(unfinished, layer)
		}
		if err != nil {
			return errors.Join(err, os.RemoveAll(unfinished))
		}
	}
	return os.Symlink(layer, workDir()+"/"+name)
}

// rootLayers returns the layers that have been provided, as the lower directories of an overlay.
func rootLayers() string {
	if _, err := os.Stat(kubernetesDir()); err != nil {
		return baseDir()
	}
	return baseDir() + ":" + kubernetesDir()
}

func packagesDir() string {
	if *releaseDir != "" {
		return inRepository(*releaseDir)
	}
	return workDir() + "/release"
}

func buildRelease(ctx context.Context, wanted needs) error {
	if *releaseDir != "" {
		fmt.Println("using", packagesDir())
		return nil
	}
	return runAloud(contained(ctx, "env", "RELEASE_DIR="+packagesDir(), "RELEASE_PARTS="+wanted.releaseParts(),
		"TMPDIR="+workDir(), inRepository("cmd/packaging/release"), "linux/amd64"))
}

// shareProgram builds a program, and copies it into /shared/bin.
func shareProgram(ctx context.Context, kind harness.Kind, name string) error {
	program, err := harness.BinaryPath(kind)
	if err != nil {
		return err
	}
	return share(ctx, `cp "$PROGRAM" bin/`+name, "PROGRAM="+program)
}

func shareEtcds(ctx context.Context) error {
	return errors.Join(shareProgram(ctx, harness.Etcd35, "etcd-3.5"), shareProgram(ctx, harness.Etcd36, "etcd-3.6"),
		shareProgram(ctx, harness.Etcd, "etcd-3.7"))
}

// shareOtherVersions writes last.deb and next.deb into /shared/other.
func shareOtherVersions(ctx context.Context) error {
	daemon, err := harness.BinaryPath(harness.LastRelease)
	if err != nil {
		return err
	}
	ctl, err := harness.BuildLastReleaseCtl()
	if err != nil {
		return err
	}
	return share(ctx, shareOtherDebs, "DAEMON="+daemon, "CTL="+ctl)
}

// share runs a script in the directory that the machines see as /shared.
func share(ctx context.Context, commands string, env ...string) error {
	cmd := contained(ctx, "bash", "-euo", "pipefail", "-c", sharePrelude+commands)
	cmd.Dir = workDir()
	cmd.Env = append(cmd.Environ(), "RELEASE="+packagesDir(), "VERSION="+version, "NEWER_TAG="+newerTag,
		"SCRIPTS="+script(""), "BASE="+baseDir(), "KUBERNETES="+kubernetesDir(), "KUBERNETES_VERSION="+kubernetesVersion,
		"TMPDIR="+workDir())
	cmd.Env = append(cmd.Env, env...)
	return runAloud(cmd)
}

// runAloud shows a command's output as it is written.
func runAloud(cmd *exec.Cmd) error {
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
