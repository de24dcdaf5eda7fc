package setup

import (
	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/config"
)

// withClusterSettings returns this host's configuration with the cluster settings that its agent has last received.
func withClusterSettings(file *config.Config) *config.Config {
	return config.OpenLive(file, statefile.Dir(file.Cluster.DataDir), zerolog.Nop()).Get()
}

// forgetClusterSettings removes the cluster settings that this host had as a standalone host, so that it cannot bring them into
// its new cluster.
func (d clusterDir) forgetClusterSettings() error {
	c, err := d.readConfig()
	if err != nil {
		return err
	}
	return statefile.Dir(c.Cluster.DataDir).Remove(config.SettingsFile)
}
