package deploy_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// runBy names the test that runs each shipped file with the file's own values.
var runBy = map[string]string{
	"compose/compose.yaml":         "TestPackagedComposeFollowsItsPage",
	"compose/compose.gateway.yaml": "TestPackagedComposeFollowsItsPage",
	"compose/gateway.yaml":         "TestPackagedComposeFollowsItsPage",
	"compose/node.yaml":            "TestPackagedComposeFollowsItsPage",

	"haproxy/haproxy.cfg": "TestIntegrationSitesKeepTheirPagesBehindHAProxy",

	"systemd/cloakroom-up.service": "TestPackagedSystemdUnitForUpInstallsAndRestoresAsDocumented",

	"debian/cloakroom.service": "TestPackagedProduction",
	"debian/node.yaml":         "TestPackagedProduction",
	"debian/postinst":          "TestDebPackageInstallsWithoutStartingOrEnablingAService",
	"debian/prerm":             "TestRemovingStopsTheNodeAndPurgingKeepsItsData",
	"debian/postrm":            "TestRemovingStopsTheNodeAndPurgingKeepsItsData",
	"debian/needrestart.conf":  "TestUpgradesAndDowngradesLeaveTheNodeAlone",

	// CI runs these only with ALL=1.
	"debian/cloakroom-backup.service":  "TestPackagedProduction",
	"debian/cloakroom-backup.timer":    "TestPackagedProduction",
	"debian/cloakroom-gateway.service": "TestPackagedProduction",
	"debian/gateway.yaml":              "TestPackagedProduction",
	"prometheus/prometheus.yml":        "TestPackagedProduction",

	"debian/cloakroom-continuous-backup.service": "TestPackagedProduction", // likewise

	"kubernetes/continuous-backup/deployment.yaml": "TestPackagedManifestsWorkWithTheReleasedCommands",

	"kubernetes/functions.sh":         "TestKubernetesFollowsItsPage",
	"kubernetes/samples/gateway.yaml": "TestKubernetesWholeMaintenanceAndRestore", // only with ALL=1

	"kubernetes/restore/pod.yaml":        "TestPackagedManifestsWorkWithTheReleasedCommands",
	"kubernetes/backup/cronjob.yaml":     "TestPackagedManifestsWorkWithTheReleasedCommands",
	"kubernetes/config.yaml":             "TestPackagedManifestsWorkWithTheReleasedCommands",
	"kubernetes/gateway/deployment.yaml": "TestPackagedManifestsWorkWithTheReleasedCommands",
	"kubernetes/patches/shares.yaml":     "TestPackagedManifestsWorkWithTheReleasedCommands",
	"kubernetes/services.yaml":           "TestPackagedManifestsWorkWithTheReleasedCommands",
	"kubernetes/statefulset.yaml":        "TestPackagedManifestsWorkWithTheReleasedCommands",

	"prometheus/cloakroom-alerts.yml":      "TestAlertsFireAndHAProxyDropsNodesDuringAnOutage",
	"prometheus/cloakroom-alerts.test.yml": "TestTheRulesPassTheirTests",
}

// readBy names the test that checks each shipped file that starts no command.
var readBy = map[string]string{
	"grafana/cloakroom.json":               "TestPromtoolAcceptsEveryDashboardQuery",
	"kubernetes/00-namespace.yaml":         "TestKubernetesManifestsHaveMatchingSelectorsProbesAndHardening",
	"kubernetes/disruption-budget.yaml":    "TestKubernetesManifestsHaveMatchingSelectorsProbesAndHardening",
	"kubernetes/network-policy.yaml":       "TestKubernetesManifestsHaveMatchingSelectorsProbesAndHardening",
	"kubernetes/gateway/00-namespace.yaml": "TestGatewayManifestsRunReadOnlyContainersWithoutCapabilities",
	"kubernetes/gateway/service.yaml":      "TestGatewayManifestsRunReadOnlyContainersWithoutCapabilities",
}

func TestEveryShippedFileHasATest(t *testing.T) {
	var tests strings.Builder
	for _, pattern := range []string{"*_test.go", "*/*_test.go", "../internal/test/hosts/*_test.go"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			text, err := os.ReadFile(file)
			must(t, err)
			tests.Write(text)
		}
	}
	must(t, filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if path == "pack" || path == "testdata" || path == "helm" { // chart_test.go renders all templates
			return fs.SkipDir
		}
		// Only lintian reads its overrides.
		if err != nil || entry.IsDir() || strings.HasSuffix(path, "_test.go") || path == "README.md" || path == "debian/lintian-overrides" {
			return err
		}
		if name := runBy[path] + readBy[path]; !strings.Contains(tests.String(), "\nfunc "+name+"(") {
			t.Errorf("%s: got the test %q, want one that exists. Run the file's commands in a test, and name that in runBy.", path, name)
		}
		return nil
	}))
}
