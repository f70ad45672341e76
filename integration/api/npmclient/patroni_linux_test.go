//go:build long

package npmclient

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const patroniConfig = `scope: test
name: %[1]s
etcd3: {hosts: "%[2]s"}
restapi: {listen: "%[3]s", connect_address: "%[3]s"}
watchdog: {mode: "off"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 9}
  initdb: [{auth: trust}, {locale: C}, no-sync]
postgresql:
  listen: "%[4]s"
  connect_address: "%[4]s"
  bin_dir: "%[5]s"
  data_dir: "%[6]s/data"
  pgpass: "%[6]s/pgpass"
  basebackup: {checkpoint: fast}
  parameters: {unix_socket_directories: "", dynamic_shared_memory_type: mmap}
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator, password: test}
`

// postgresPrograms installs in place, because conda's programs know their path.
func postgresPrograms(t *testing.T) string {
	dir := filepath.Join(cached(t, "postgresql", func(*testing.T, string) {}), "15")
	if _, err := os.Stat(dir + "/bin/postgres"); err != nil {
		runIn(t, "", "micromamba", "create", "-q", "-y", "-p", dir, "--override-channels", "-c", "conda-forge",
			"postgresql=15")
	}
	return dir + "/bin"
}

// database is a PostgreSQL server under Patroni.
type database struct {
	programs, address string
	// kill ends both at once, as the loss of their host would.
	kill func()
}

func startDatabase(t *testing.T, name, programs string, endpoints []string) database {
	dir := t.TempDir()
	d := database{programs: programs, address: harness.FreeAddress(t)}
	config := fmt.Sprintf(patroniConfig, name, strings.Join(endpoints, ","), harness.FreeAddress(t), d.address,
		programs, dir)
	must(t, os.WriteFile(dir+"/patroni.yaml", []byte(config), 0o600))
	// PostgreSQL refuses to run as root, and leaves its process group. Namespaces solve both.
	cmd := exec.Command("unshare", "--map-user=nobody", "--ipc", "--pid", "--mount-proc", "--kill-child",
		"patroni", "patroni.yaml")
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = t.Output()
	must(t, cmd.Start())
	d.kill = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	t.Cleanup(d.kill)
	return d
}

// await repeats a statement until it prints what is wanted.
func (d database) await(t *testing.T, statement, want string) {
	t.Helper()
	host, port, err := net.SplitHostPort(d.address)
	must(t, err)
	harness.Eventually(t, 2*waitTimeout, statement, func() error {
		psql := exec.CommandContext(t.Context(), d.programs+"/psql", "-XAt", "-h", host, "-p", port, "-U", "postgres",
			"-c", statement)
		out, _ := psql.CombinedOutput() // which has any error
		if strings.TrimSpace(string(out)) != want {
			time.Sleep(time.Second)
			return fmt.Errorf("psql prints %q", out)
		}
		return nil
	})
}

// The primary is lost together with troupe's leader, as if they shared a host.
func TestPatroni_FailsOver(t *testing.T) {
	need(t, "patroni", "micromamba", "unshare")
	programs := postgresPrograms(t)
	c := clustertest.Start(t, clustertest.Options{})
	var endpoints []string
	for _, m := range c.Members {
		endpoints = append(endpoints, m.Endpoint())
	}
	primary := startDatabase(t, "first", programs, endpoints)
	primary.await(t, "create table orders as select 1 as id", "SELECT 1")
	replica := startDatabase(t, "second", programs, endpoints)
	replica.await(t, "select id, pg_is_in_recovery() from orders", "1|t")

	primary.kill()
	c.Leader(t).Kill(t)
	replica.await(t, "insert into orders values (2)", "INSERT 0 1")
	replica.await(t, "select sum(id) from orders", "3")
	lock, err := c.Leader(t).Client(t).Get(harness.Context(t, waitTimeout), "/service/test/leader")
	must(t, err)
	if len(lock.Kvs) != 1 || string(lock.Kvs[0].Value) != "second" {
		t.Errorf("the lock is %v", lock.Kvs)
	}
}
