package clustersim

import (
	"io"
	"time"

	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
	"troupe/storeactor/filetest"
)

// dataDirectory is all that a member stores, while no machine uses it.
type dataDirectory struct {
	disk                                        *disktest.Disk
	database, chainList, originFile, memoryFile []byte
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func imageOf(database *filetest.ModelFile) []byte {
	view := must(database.View())
	defer view.Release()
	return must(io.ReadAll(must(view.(interface {
		Image() (*io.SectionReader, error)
	}).Image())))
}

// takeDirectory cuts a machine's power, and leaves it an empty data directory.
func (w *world) takeDirectory(m *member) dataDirectory {
	if m.process != nil {
		m.process.exit(true, w.upTo(w.upTo(2*time.Second)))
	}
	taken := dataDirectory{m.disk, imageOf(m.database), m.chainList, m.originFile, m.memoryFile}
	w.newDisk(m)
	m.chainList, m.originFile, w.host(m).exit = nil, nil, nil
	m.memoryFile = nil
	return taken
}

func (m *member) mount(d dataDirectory) {
	m.disk, m.chainList, m.originFile = d.disk, d.chainList, d.originFile
	m.memoryFile = d.memoryFile
	m.database = must(filetest.LoadModelFile(d.database, m.databaseOptions()))
}

func (w *world) replaceVolume(m *member) {
	w.note("disk wiped", m)
	w.takeDirectory(m)
}

// toggleVolumes exchanges each machine's volume and the directory under it.
func (w *world) toggleVolumes(members ...*member) {
	for _, m := range members {
		w.note("remounted", m)
		h, taken := w.host(m), w.takeDirectory(m)
		m.mount(h.hidden)
		h.hidden = taken
	}
}

// namesItsMember reports whether a machine's database says whose it is. Before that no member can tell.
func namesItsMember(m *member) bool {
	return m.process.serving && must(m.database.Inspect()).Membership.Member(m.process.raftID()) != nil
}

func (w *world) swapVolumes(a, b *member) {
	if a == b || !namesItsMember(a) || !namesItsMember(b) {
		return
	}
	w.note("volumes swapped", a)
	a.process.exit(false, w.upTo(time.Second))
	b.process.exit(false, w.upTo(time.Second))
	ofA, ofB := w.takeDirectory(a), w.takeDirectory(b)
	a.mount(ofB)
	b.mount(ofA)
}

func (w *world) cloneVolume(from, to *member) {
	if from == to || !namesItsMember(from) {
		return
	}
	w.note("volume cloned", to)
	w.takeDirectory(to)
	copyTree(from.disk, to.disk, dataDir)
	to.mount(dataDirectory{to.disk, imageOf(from.database), from.chainList, from.originFile, from.memoryFile})
}

func copyTree(from, to *disktest.Disk, path string) {
	names, err := from.List(path)
	if err != nil { // it is a file
		file := must(to.Create(path))
		must(file.WriteAt(must(from.ReadFile(path)), 0))
		check(file.Sync(disk.CreateFile))
		check(file.Close())
		return
	}
	check(to.MakeDir(path))
	for _, name := range names {
		copyTree(from, to, path+"/"+name)
	}
	check(to.SyncDir(path, disk.CreateDir))
}
