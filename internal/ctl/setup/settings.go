package setup

import (
	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/config"
)

// initialSettings returns the values that ftctl cluster init chooses for a new cluster instead of the defaults, which must stay
// as they are for upgraded clusters. They are written to the first host's file, and hosts that join inherit them.
func initialSettings() []config.Edit {
	return []config.Edit{
		{Key: "protect.kind", Value: config.Text("mirror")},
		{Key: "failover.mode", Value: config.Text("auto")},
		{Key: "policy.reserve", Value: config.Text("one-failure")},
		{Key: "protect.keep_stale", Value: config.Text("72h")},
		{Key: "verify.every", Value: config.Text("7d")},
		{Key: "verify.windows", Value: config.List([]string{"* 1-4 * * *"})},
	}
}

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
