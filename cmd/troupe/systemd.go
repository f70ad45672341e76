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
	// exitPortInUse is the exit status that the systemd unit lists in RestartPreventExitStatus. Suppose that etcd is
	// running on the same ports. If systemd kept restarting troupe, troupe would take the ports during etcd's next
	// restart, and serve etcd's clients from different data.
	exitPortInUse = 78
	// exitOtherTimeline is the exit status of a member whose data has diverged from its peers' data, for example after a
	// restore from a different backup. It keeps systemd from restarting the member, because only an operator can decide
	// which data is right.
	exitOtherTimeline = exitPortInUse
	// statusTimeout limits the write of a status, so that a busy systemd cannot delay the member. A lost status does no
	// harm, because the member repeats it.
	statusTimeout = 50 * time.Millisecond
	// statusBytesMax keeps a status well within systemd's buffer of 4 KiB.
	statusBytesMax = 2048
)

// homePath matches a path that ProtectHome= hides.
var homePath = regexp.MustCompile(`(^|[\s"=])/(home|root|run/user)([/\s:"]|$)`)

// systemd is the connection to the service manager. If the process does not run under systemd, socket is empty, and the
// methods send and add nothing.
type systemd struct{ socket string }

func findSystemd() systemd { return systemd{os.Getenv("NOTIFY_SOCKET")} }

// showWaiting makes `systemctl status` show why the member does not serve yet. It ignores failures, because the log has
// the reason too.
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

// mayDisplaceEtcd reports whether a port that is in use could belong to an etcd that this member must not replace. It
// returns false only if the member has data and no etcd is in PATH. The port is then rightly this member's, and systemd
// may retry the start.
func mayDisplaceEtcd(dataDir string) bool {
	_, noData := os.Stat(filepath.Join(dataDir, "member", "snap", "db"))
	_, noEtcd := exec.LookPath("etcd")
	return noData != nil || noEtcd == nil
}

// exitStatus returns the exit status for a member that has failed with err. displaces is the result of mayDisplaceEtcd
// from before the member's start.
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

// explain adds a hint to err if a sandboxing setting of the systemd unit may have caused it. It searches the error's
// text, because libraries do not always wrap the errno.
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

// checkBackupDirs warns of backup directories that the systemd service cannot write to. Such a directory does not stop
// the start, so its error would otherwise never get the hint about the unit's sandboxing that systemd.explain adds.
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
