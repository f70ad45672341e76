package wan

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// aliases holds the addresses that Host.Alias returns.
	aliases         = "127.128.0.0/9"
	deviceName      = "wan0"
	threadNamespace = "/proc/thread-self/ns/net"
)

// AddSelf makes this process a host. It must run in a network namespace of its own.
func (n *Network) AddSelf(h Host) error {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request, err := unix.NewIfreq(deviceName)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err == nil {
		err = n.configure(h)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("set up host %d: %w", h, err), unix.Close(fd))
	}
	n.attach(h, os.NewFile(uintptr(fd), deviceName))
	return nil
}

// configure gives the device its address, and takes the rest of 127.0.0.0/8 from the loopback interface. It selects
// Linux's usual congestion control. Under BBR a connection would crawl for ten seconds after its delay has risen.
func (n *Network) configure(h Host) error {
	if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+deviceName+"/route_localnet", []byte("1"), 0); err != nil {
		return err
	}
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(fmt.Sprintf(`link set lo up
address del 127.0.0.1/8 dev lo
address add 127.0.0.1/32 dev lo
address add %s/24 dev %[2]s scope global
link set %[2]s mtu %d txqueuelen %d up
route replace %s/24 dev %[2]s congctl cubic
route add %[6]s dev %[2]s congctl cubic
`, h.Address(), deviceName, n.MTU, packetsInFlightMax, Host(0).Address(), aliases))
	if out, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("ip: %w: %s", err, out)
	}
	return nil
}

// ClaimAliases lets the host of this process send from its aliases. Only one host of a network may do that.
func ClaimAliases() error {
	out, err := exec.Command("ip", "route", "add", "local", aliases, "dev", "lo").CombinedOutput()
	if err != nil {
		return fmt.Errorf("ip: %w: %s", err, out)
	}
	return nil
}

// Add makes a host in a new network namespace. It returns the words that make a command run there.
func (n *Network) Add(h Host) (prefix []string, err error) {
	runtime.LockOSThread()
	home, err := os.Open(threadNamespace)
	if err != nil {
		return nil, err
	}
	defer home.Close()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return nil, fmt.Errorf("make a network namespace: %w", err)
	}
	// The descriptor stays open, and keeps the namespace.
	fd, err := unix.Open(threadNamespace, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err := errors.Join(err, n.AddSelf(h), unix.Setns(int(home.Fd()), unix.CLONE_NEWNET)); err != nil {
		return nil, err // the thread stays locked, because it may be in the wrong namespace
	}
	runtime.UnlockOSThread()
	return []string{"nsenter", fmt.Sprintf("--net=/proc/%d/fd/%d", os.Getpid(), fd)}, nil
}
