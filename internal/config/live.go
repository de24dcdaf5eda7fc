package config

import (
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

// SettingsFile is the file in cluster.data_dir in which a host keeps the latest cluster settings that it has learned, so that
// they also apply after a restart without a leader.
const SettingsFile = "settings.json"

// Live is the configuration that is in effect on a running agent: its ftagent.toml with the cluster settings on top. Code that
// uses a cluster setting must call Get each time, and must not keep the value. Live is safe for concurrent use.
type Live struct {
	file    *Config
	store   statefile.Store
	log     zerolog.Logger
	current atomic.Pointer[liveConfig]

	mu      sync.Mutex // mu serializes Adopt.
	unsaved bool       // unsaved is true if the current state is not in SettingsFile yet.
}

// liveConfig is a state of the cluster settings, and the configuration that results from it.
type liveConfig struct {
	state  ft.SettingsState
	config *Config
}

// OpenLive returns the configuration from a file, combined with the cluster settings in the store. If those cannot be read, the
// file applies until the first call of Adopt.
func OpenLive(file *Config, store statefile.Store, log zerolog.Logger) *Live {
	l := &Live{file: file, store: store, log: log}
	state, err := statefile.Load[ft.SettingsState](store, SettingsFile)
	if err != nil {
		log.Warn().Err(err).Msg("the stored cluster settings cannot be read, so ftagent.toml applies until the leader sends them")
		l.unsaved = true
	}
	l.current.Store(&liveConfig{state, file.InEffect(state)})
	return l
}

// Get returns the configuration that is currently in effect. The caller must not modify it.
func (l *Live) Get() *Config { return l.current.Load().config }

// File returns the configuration from ftagent.toml alone.
func (l *Live) File() *Config { return l.file }

// State returns the cluster settings that are currently in effect.
func (l *Live) State() ft.SettingsState { return l.current.Load().state }

// Adopt puts cluster settings into effect, and stores them. If they cannot be stored, they still apply, and the next call tries
// again.
func (l *Live) Adopt(s ft.SettingsState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	changed := !s.Equal(l.State())
	if changed {
		next := l.file.InEffect(s)
		l.current.Store(&liveConfig{s, next})
		l.log.Info().Interface("values", s.Values).Strs("ignored", next.ignored).Msg("cluster settings are in effect")
	}
	if !changed && !l.unsaved {
		return
	}
	err := statefile.Save(l.store, SettingsFile, s)
	if err != nil && changed {
		l.log.Warn().Err(err).Msg("the cluster settings were not stored, so this host may use older ones after a restart")
	}
	l.unsaved = err != nil
}
