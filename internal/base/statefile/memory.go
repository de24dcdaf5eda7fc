package statefile

import (
	"io/fs"
	"slices"
	"sync"
)

// Memory is an in-memory Store for simulated hosts. The zero value is an empty store.
type Memory struct{ files sync.Map }

// Names implements Store.
func (m *Memory) Names() (all []string, _ error) {
	for name := range m.files.Range {
		all = append(all, name.(string))
	}
	slices.Sort(all)
	return all, nil
}

// Read implements Store.
func (m *Memory) Read(name string) ([]byte, error) {
	if data, ok := m.files.Load(name); ok {
		return []byte(data.(string)), nil
	}
	return nil, fs.ErrNotExist
}

// Write implements Store.
func (m *Memory) Write(name string, data []byte) error {
	m.files.Store(name, string(data))
	return nil
}

// Overwrite implements Store.
func (m *Memory) Overwrite(name string, data []byte) error {
	if _, err := m.Read(name); err != nil {
		return err
	}
	return m.Write(name, data)
}

// Remove implements Store.
func (m *Memory) Remove(name string) error {
	m.files.Delete(name)
	return nil
}
