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
	"time"

	troupe "troupe/cmd/node"
	"troupe/integration/harness"
)

const (
	version           = troupe.Version
	kubernetesVersion = "v1.34.3"
	// troupeTag is the tag that docs/kubeadm.md prescribes. newerTag is higher as a semantic version.
	troupeTag = "3.7.999-troupe." + version
	newerTag  = troupeTag + ".1"
)

var etcdReleases = map[string]struct {
	kind harness.Kind
	tag  string
}{"3.5": {harness.Etcd35, "3.5.37-0"}, "3.6": {harness.Etcd36, "3.6.12-0"}}

// fillShared collects what the machines find in /shared.
const fillShared = `mkdir -p shared/{bin,dist,images}
cd shared
cp "$RELEASE"/troupe{_${VERSION}_amd64.deb,-$VERSION-image-amd64.tar} dist
ln dist/*.tar images/troupe.tar
tar -xOf images/troupe.tar layer.tar | tar -xi -C bin --strip-components=3 usr/local/bin/{troupe,troupectl,etcdctl}
cp "$SCRIPTS/node" .
cp "$NEWER" bin/troupe-newer
cp "$ETCD" bin/etcd-old
image() { "$SCRIPTS/image" "$BASE" "$PWD/images/$1.tar" "localhost/$2" "${@:3}"; }
image pause pause:3.10.1 "$BASE/bin/busybox"
image etcd-old "etcd:$ETCD_TAG" "$ETCD"
image troupe-newer "etcd:$NEWER_TAG" "$NEWER" "$PWD/bin/etcdctl"
for program in kube-{apiserver,controller-manager,scheduler}; do
  image $program $program:$KUBERNETES "$BASE/opt/kubernetes/bin/$program"
done`

// prepare does all that needs the network or a compiler.
func prepare(ctx context.Context) error {
	old, known := etcdReleases[*etcdMinor]
	if !known {
		return fmt.Errorf("etcd=%s is neither 3.5 nor 3.6", *etcdMinor)
	}
	if err := provideBase(ctx); err != nil {
		return err
	}
	release := inRepository(*releaseDir)
	if *releaseDir == "" {
		release = workDir() + "/release"
		err := step("building the packages", contained(ctx, "env", "RELEASE_DIR="+release, "TMPDIR="+workDir(),
			"RELEASE_GOFLAGS=-pgo=off", inRepository("cmd/packaging/release"), "linux/amd64"))
		if err != nil {
			return err
		}
	}
	newer, err := harness.BinaryPath(harness.Troupe)
	if err != nil {
		return err
	}
	etcd, err := harness.BinaryPath(old.kind)
	if err != nil {
		return err
	}
	cmd := contained(ctx, "bash", "-euo", "pipefail", "-c", fillShared)
	cmd.Dir = workDir()
	cmd.Env = append(cmd.Environ(), "RELEASE="+release, "VERSION="+version, "NEWER="+newer, "NEWER_TAG="+newerTag,
		"ETCD="+etcd, "ETCD_TAG="+old.tag, "SCRIPTS="+script(""), "BASE="+baseDir(), "KUBERNETES="+kubernetesVersion,
		"TMPDIR="+workDir())
	return step("making the images", cmd)
}

// provideBase links the machines' root file system from the cache, where it is made once for each text of its script.
func provideBase(ctx context.Context) error {
	recipe, err := os.ReadFile(script("base"))
	if err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	base := fmt.Sprintf("%s/troupe-platforms/%.6x", cache, sha256.Sum256(recipe))
	if _, err := os.Stat(base); err != nil {
		if err := lookPaths("debootstrap", "micromamba"); err != nil {
			return fmt.Errorf("the machines' root file system cannot be made: %w", err)
		}
		unfinished := base + "." + filepath.Base(workDir())
		err := step("making "+base, contained(ctx, script("base"), unfinished))
		if err == nil {
			err = os.Rename(unfinished, base)
		}
		if err != nil {
			return errors.Join(err, os.RemoveAll(unfinished))
		}
	}
	return os.Symlink(base, baseDir())
}

func step(name string, cmd *exec.Cmd) error {
	fmt.Println(name)
	began := time.Now()
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, tail(string(out)))
	}
	fmt.Printf("that took %.0f s\n", time.Since(began).Seconds())
	return nil
}
