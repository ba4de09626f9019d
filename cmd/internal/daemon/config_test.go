package daemon

import (
	"strings"
	"testing"

	"cloakroom/internal/nodefile"
	"cloakroom/node"
)

func TestAProgramWithoutS3LoadsOnlyFromAFolder(t *testing.T) {
	configure := func(backups string) (cfg node.Config, err error) {
		file, err := nodefile.Parse("/etc/n1.yaml", []byte("node: {name: n1, data: d}\ncluster: {listen: '127.0.0.1:8202'}\nrecovery: {backups: '"+backups+"'}"))
		if err != nil {
			t.Fatal(err)
		}
		err = (&server{file: file}).configureBackups(&cfg)
		return cfg, err
	}
	if cfg, err := configure("saved"); err != nil || cfg.BackupFolder != "/etc/saved/" {
		t.Errorf("got %q, %v", cfg.BackupFolder, err)
	}
	if _, err := configure("s3://bucket/prefix/"); err == nil || !strings.Contains(err.Error(), "`cloakroom node run`") {
		t.Errorf("got %v, want the command that loads from S3", err)
	}
}
