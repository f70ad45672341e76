package storeactor

// Inspect is InspectSnapshot for a model.
func (f *ModelFile) Inspect() (SnapshotInfo, error) {
	view, err := f.View()
	if err != nil {
		return SnapshotInfo{}, err
	}
	defer view.Release()
	return readSnapshotInfo(view)
}
