package migrations

// RenamedSettings returns the name that each renamed setting has in the files of earlier releases, by its current name. The
// parser of ftagent.toml renames these keys as it reads them. The file stays as it is, because it belongs to the administrator or
// to a configuration management system, and the agent may be unable to write it.
func RenamedSettings() map[string]string {
	return map[string]string{"replication.address": "colo.address", "replication.ports": "colo.ports"}
}
