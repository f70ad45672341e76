// Package clusterdir reads and writes the cluster directory, which `troupectl init` creates on the administrator's
// machine. The directory holds a cluster's CAs, certificates and settings. The package opens no network connection. In
// the list below, apply is `troupectl apply`, which delivers the files to the members' hosts.
//
//	admin.env           variables for troupectl and etcdctl, with root's certificate
//	settings.yaml       the settings of all members
//	settings-NAME.yaml  the settings of one member, which override settings.yaml
//	delivered           the record of what apply has done or begun
//	restore-users       the running cluster's users, during apply --restore --users=latest
//	backup.key          the secret key of the continuous backup
//	backup-s3           the access keys of the backup's bucket
//	before-troupe.db    a snapshot of etcd, taken before apply stopped the first etcd member
//	steps.txt           the setup steps that init has printed
//	ca/                 client and peer CA, issued and revoked certificates, cluster.json, unseen (see serials.go)
//	members/NAME/       the files for a member's /etc/troupe
//	clients/NAME/       a client's certificate and key, and the CA's certificate
//	revoked/            the folders of revoked members and clients
//	replaced/           hand-edited troupe.yaml files from members/, which apply has replaced
//	recovery/           the snapshots of an unfinished apply --recover
//	data/NAME/          the data of a member in a local cluster
//
// The settings and the backup's keys lie outside ca/, because a rotation of the CAs replaces that folder. The
// administrator may edit the folders of members and clients, or delete them once they are delivered. The exception is
// clients/root/, which apply needs.
package clusterdir

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"troupe/cmd/internal/pemfile"
	"troupe/cmd/troupectl/internal/planner"
)

// Root is the administrator's user name.
const Root = "root"

// DefaultPath is the default of --dir.
const DefaultPath = "troupe-cluster"

const (
	caFolder       = "ca"
	membersFolder  = "members"
	clientsFolder  = "clients"
	revokedFolder  = "revoked"
	dataFolder     = "data"
	replacedFolder = "replaced"
	recordFile     = "delivered"
	variablesFile  = "admin.env"
	stepsFile      = "steps.txt"
	clusterFile    = caFolder + "/cluster.json"
	lockFile       = caFolder + "/lock"
	clientCAStem   = caFolder + "/ca"
	peerCAStem     = caFolder + "/peer-ca"

	settingsFile    = "settings.yaml"
	backupKeyFile   = "backup.key"
	credentialsFile = planner.BucketKeys

	folderMode = 0o700
	secretMode = 0o600
	publicMode = 0o644
)

// Cluster is the content of cluster.json.
type Cluster struct {
	Members []Member `json:"members"`
	Token   string   `json:"token"`
	// Kubernetes marks a cluster that stores Kubernetes' data. Its members get no automatic compaction by default, because
	// the API server compacts.
	Kubernetes bool `json:"kubernetes"`
	// Local means that the members run on this machine, with the files in members/NAME/ instead of /etc/troupe.
	Local bool `json:"local"`
	// Days is the validity, in days, of the certificates that init issued. It is 0 in a directory from release 0.9.0.
	Days int `json:"days,omitempty"`
	// FromEtcd is nil unless the directory is from init --from-etcd.
	FromEtcd *FromEtcd `json:"from_etcd,omitempty"`
}

// Dir is an open cluster directory. It holds a file lock, which keeps other processes out until Close.
type Dir struct {
	Cluster
	// Path is the directory's path as the user gave it. It is made absolute only if a printed command would misread it.
	Path string
	// Warnings describe the settings and settings files that are ignored.
	Warnings []string

	settings Settings
	// own holds the content of each settings-NAME.yaml, by member name.
	own map[string]Settings
	// misread holds, for each settings file's path, messages about text that YAML parsing drops or changes.
	misread          map[string][]string
	record           planner.Record
	absolute         string
	now              time.Time
	clientCA, peerCA *authority
	lock             *fileutil.LockedFile
}

// Create fills a new or empty directory for a cluster, and generates the cluster's initial-cluster-token. If it fails,
// it removes what it has written.
func Create(path string, c Cluster, setup Setup, now time.Time, days int) (*Dir, error) {
	if err := cmp.Or(checkMembers(c.Members), setup.checkBackup(c.Local)); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(path, folderMode); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	if len(entries) > 0 {
		return nil, fmt.Errorf("%s is not empty, and nothing was changed; choose another --dir, or see "+
			`"troupectl cert --help" to add to a cluster`, path)
	}
	if err := os.Mkdir(filepath.Join(path, caFolder), folderMode); err != nil { // of two concurrent calls, one fails here
		return nil, err
	}
	d, err := lockDir(path, now, fileutil.LockFile)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(filepath.Join(path, caFolder)))
	}
	d.Cluster = c
	d.Days = days
	d.Token = strings.ToLower(rand.Text())
	if err := d.fill(setup, days); err != nil {
		for _, name := range []string{
			membersFolder, clientsFolder, variablesFile, settingsFile, backupKeyFile, credentialsFile, recordFile, caFolder,
		} {
			err = errors.Join(err, os.RemoveAll(d.file(name)))
		}
		for name := range d.own {
			err = errors.Join(err, os.RemoveAll(d.OwnSettingsFile(name)))
		}
		d.Close()
		return nil, err
	}
	return d, nil
}

func (d *Dir) fill(setup Setup, days int) (err error) {
	if err := d.createSettings(setup); err != nil {
		return err
	}
	if err := d.checkNewSettings(); err != nil {
		return err
	}
	id := rand.Text()[:8] // distinguishes the CAs in logs, and in a bundle of old and new CAs during a rotation
	if d.clientCA, err = createAuthority(d.file(clientCAStem), pemfile.InitClientCA+id, d.now); err != nil {
		return err
	}
	if d.peerCA, err = createAuthority(d.file(peerCAStem), pemfile.InitPeerCA+id, d.now); err != nil {
		return err
	}
	if setup.etcd != nil {
		return d.fillFromEtcd(setup.etcd)
	}
	for _, m := range d.Members {
		if err := d.writeMember(m, planner.BootstrapSettings{Members: d.InitialCluster(), New: true}, days); err != nil {
			return err
		}
	}
	if err := d.AddClient(Root, days); err != nil {
		return err
	}
	return d.saveMembers()
}

// Open opens a directory that Create has filled.
func Open(path string, now time.Time) (*Dir, error) { return open(path, now, fileutil.LockFile) }

// OpenWhole is the variant of Open that `troupectl apply` uses. It also reads the settings files and the record of
// earlier runs of apply. If another process has locked the directory, OpenWhole fails instead of waiting.
func OpenWhole(path string, now time.Time) (*Dir, error) {
	d, err := open(path, now, fileutil.TryLockFile)
	if errors.Is(err, fileutil.ErrLocked) {
		return nil, fmt.Errorf("%s is locked by another apply or cert; wait until that has ended", path)
	} else if err != nil {
		return nil, err
	}
	if err := cmp.Or(d.readSettings(d.Members), d.readRecord()); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// InUse reports whether another process has locked the directory, so that Open would wait.
func InUse(path string) bool {
	lock, err := fileutil.TryLockFile(filepath.Join(path, lockFile), os.O_WRONLY, secretMode)
	if err == nil {
		_ = lock.Close()
	}
	return errors.Is(err, fileutil.ErrLocked)
}

type locker func(path string, flag int, mode fs.FileMode) (*fileutil.LockedFile, error)

func open(path string, now time.Time, lock locker) (*Dir, error) {
	if _, err := os.Stat(filepath.Join(path, clusterFile)); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s has no %s; pass --dir with the directory that troupectl init has written",
			path, clusterFile)
	}
	d, err := lockDir(path, now, lock)
	if err != nil {
		return nil, err
	}
	if err := d.read(); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

func lockDir(path string, now time.Time, lock locker) (d *Dir, err error) {
	d = &Dir{Path: path, now: now}
	if d.absolute, err = filepath.Abs(path); err != nil {
		return nil, err
	}
	if strings.HasPrefix(filepath.Clean(path), "-") || strings.Contains(path, ":") {
		d.Path = d.absolute // a printed command would mistake the path for a flag or for HOST:PATH
	}
	d.lock, err = lock(d.file(lockFile), os.O_CREATE|os.O_WRONLY, secretMode)
	return d, err
}

func (d *Dir) read() error {
	data, err := os.ReadFile(d.file(clusterFile))
	if err != nil {
		return err
	}
	if err = json.Unmarshal(data, &d.Cluster); err == nil {
		err = checkMembers(d.Members)
	}
	if err == nil && len(d.Members) == 0 {
		err = errors.New("it lists no members")
	}
	if err == nil && (d.Days < 0 || d.Days > AuthorityDays) {
		err = fmt.Errorf("days must be between 1 and %d", AuthorityDays)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", d.file(clusterFile), err)
	}
	if d.clientCA, err = openAuthority(d.file(clientCAStem)); err != nil {
		return err
	}
	d.peerCA, err = openAuthority(d.file(peerCAStem))
	return err
}

// Close releases the directory.
func (d *Dir) Close() { _ = d.lock.Close() }

// MemberFolder returns the path of a member's folder.
func (d *Dir) MemberFolder(name string) string { return filepath.Join(d.Path, membersFolder, name) }

// ClientFolder returns the path of a client's folder.
func (d *Dir) ClientFolder(name string) string { return filepath.Join(d.Path, clientsFolder, name) }

// Variables returns the path of admin.env, the administrator's file of environment variables.
func (d *Dir) Variables() string { return d.file(variablesFile) }

// Steps returns the path of the file that SaveSteps writes.
func (d *Dir) Steps() string { return d.file(stepsFile) }

// SaveSteps saves the instructions for starting the cluster in steps.txt, because init cannot be run again to print
// them.
func (d *Dir) SaveSteps(text []byte) error { return writeFile(d.Steps(), text, publicMode) }

func (d *Dir) file(name string) string { return filepath.Join(d.Path, name) }

// saveMembers writes the two files that list the members: admin.env and cluster.json.
func (d *Dir) saveMembers() error {
	if err := d.writeVariables(); err != nil {
		return err
	}
	data, err := json.MarshalIndent(d.Cluster, "", "  ")
	if err != nil {
		return err
	}
	return writeFile(d.file(clusterFile), append(data, '\n'), secretMode)
}

// writeFile replaces a file atomically, so that a crash leaves no partial file, and a running member never reads one.
func writeFile(path string, data []byte, mode fs.FileMode) error {
	folder := filepath.Dir(path)
	if err := os.MkdirAll(folder, folderMode); err != nil {
		return err
	}
	file, err := os.CreateTemp(folder, ".unfinished-")
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err = errors.Join(err, file.Chmod(mode), file.Sync(), file.Close()); err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	parent, err := os.Open(folder)
	if err != nil {
		return err
	}
	defer parent.Close()
	return parent.Sync()
}
