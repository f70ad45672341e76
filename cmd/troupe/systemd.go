package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"troupe/cmd/node"
	"troupe/proto"
	"troupe/proto/printable"
	"troupe/raftactor"
)

const (
	// exitPortInUse is the unit's RestartPreventExitStatus. Suppose that etcd has the ports. If the start were retried,
	// troupe would take them during etcd's next restart, and serve etcd's clients from other data.
	exitPortInUse = 78
	// exitOtherTimeline prevents a restart too. Only an operator can say which of two histories is the right one.
	exitOtherTimeline = exitPortInUse
	// statusTimeout keeps a busy systemd from delaying the member, which repeats its status anyway.
	statusTimeout = 50 * time.Millisecond
	// statusBytesMax leaves room in systemd's buffer of 4 KiB.
	statusBytesMax = 2048
)

// homePath matches a path that ProtectHome= hides.
var homePath = regexp.MustCompile(`(^|[\s"=])/(home|root|run/user)([/\s:"]|$)`)

// systemd is the service manager. Its methods do nothing for a process that runs without one.
type systemd struct{ socket string }

func findSystemd() systemd { return systemd{os.Getenv("NOTIFY_SOCKET")} }

// showWaiting puts the reason into `systemctl status`. It ignores failures, because the log has the reason too.
func (s systemd) showWaiting(reason string) {
	if s.socket == "" {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: s.socket, Net: "unixgram"})
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	line := printable.String(reason)
	line = strings.ToValidUTF8(line[:min(len(line), statusBytesMax)], "")
	_ = conn.SetWriteDeadline(time.Now().Add(statusTimeout))
	_, _ = conn.Write([]byte("STATUS=" + line))
}

// mayDisplaceEtcd is false for a member with data on a machine without etcd. A port in use is then rightly its own.
func mayDisplaceEtcd(dataDir string) bool {
	_, noData := os.Stat(filepath.Join(dataDir, "member", "snap", "db"))
	_, noEtcd := exec.LookPath("etcd")
	return noData != nil || noEtcd == nil
}

// exitStatus returns the status for a member that has failed. displaces is mayDisplaceEtcd from before its start.
func (s systemd) exitStatus(err error, displaces bool) int {
	finding, _ := proto.FindingOf(err)
	if finding.Kind == proto.OtherTimeline || errors.Is(err, raftactor.ErrUnknownLeader) {
		return exitOtherTimeline
	}
	if s.socket != "" && displaces && errors.As(err, new(node.PortServedError)) {
		return exitPortInUse
	}
	return exitFailure
}

// explain adds the setting of the unit that can cause err. It reads the text, because libraries do not always wrap.
func (s systemd) explain(err error) error {
	if s.socket == "" {
		return err
	}
	text := err.Error()
	switch {
	case strings.Contains(text, syscall.EROFS.Error()):
		return fmt.Errorf("%w; if only the service cannot write there, add the directory to ReadWritePaths= with "+
			"`systemctl edit`", err)
	case strings.Contains(text, syscall.EACCES.Error()) && homePath.MatchString(text):
		return fmt.Errorf("%w; ProtectHome= in the unit hides home directories whatever their mode, so choose another "+
			"place", err)
	}
	return err
}

// checkBackupDirs warns of directories that the service cannot write. Those do not stop the start, so explain would
// never see their errors.
func (s systemd) checkBackupDirs(o *options, warn func(error)) {
	for _, dir := range []string{o.node.Backup.Dir, strings.TrimPrefix(o.node.Archive.URL, "file://")} {
		if s.socket == "" || !filepath.IsAbs(dir) {
			continue
		}
		err := unix.Access(dir, unix.W_OK)
		for parent := dir; errors.Is(err, os.ErrNotExist) && parent != "/"; {
			parent = filepath.Dir(parent)
			err = unix.Access(parent, unix.W_OK)
		}
		if err != nil {
			warn(s.explain(fmt.Errorf("%s: %w", dir, err)))
		}
	}
}
