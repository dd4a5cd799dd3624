package kafkaenv

import (
	"path"
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// The images also take settings from the places in this file. A node reports them without applying them: they could
// change the ID or the data directory of a container that already has data.

const (
	nameTheFile  = "The node does not read this file; to apply it, set CHRONIK_CONFIG to its path"
	useVariables = "The node does not use it; set the properties with KAFKA_* variables"
	runItFirst   = "The node does not run the command; set KAFKA_CFG_NODE_ID to its result"
)

// source is a variable or a file, with the remedy to report.
type source struct{ name, advice string }

var unreadVariables = []source{
	{"BROKER_ID_COMMAND", runItFirst},
	{"KAFKA_BROKER_ID_COMMAND", runItFirst},
	{"KAFKA_NODE_ID_COMMAND", runItFirst},
	{"KAFKA_EXTRA_FLAGS", useVariables},
	{"KAFKA_OPTS_FILE", "The node does not read the file; set KAFKA_OPTS"},
	{"JAVA_TOOL_OPTIONS_FILE", "The node does not read the file; set JAVA_TOOL_OPTIONS"},
	{"KAFKA_MOUNTED_CONF_DIR", "The node does not read the directory; mount it at " + bitnamiConfigDirs[0]},
}

func isUnreadVariable(name string) bool {
	return slices.ContainsFunc(unreadVariables, func(v source) bool { return v.name == name })
}

var (
	// Chronik's image has none of these files.
	foreignFiles = []source{
		{"/etc/kafka/docker/server.properties", nameTheFile},
		{"/opt/bitnami/kafka/config/server.properties.original", nameTheFile},
		{"/etc/confluent/docker/kafka.properties.template", useVariables},
		{"/etc/kafka/docker/configureDefaults", useVariables},
	}

	// These count only if they are mounted, because an image or a start script may have put defaults there.
	installedFiles = []string{
		"/etc/kafka/kafka.properties", "/etc/kafka/server.properties", "/etc/kafka/kraft/server.properties",
		"/opt/kafka/config/server.properties", "/opt/kafka/config/kraft/server.properties",
		"/opt/bitnami/kafka/config/kraft/server.properties",
	}

	loggingFiles = []string{"log4j.properties", "log4j2.yaml", "log4j.properties.template", "log4j2.yaml.template"}
)

const initScriptsDir = "/docker-entrypoint-initdb.d"

// noteUnread records the variables and files that one of the images would use. configFile is the file that was read.
func (r *reader) noteUnread(configFile string) {
	for _, v := range unreadVariables {
		if r.variables[v.name] != "" {
			r.Note(config.Note{Name: v.name, Origin: origin(v.name), Outcome: config.Ignored, Detail: v.advice, Caution: true})
		}
	}

	note := func(file, advice string, caution bool) {
		if found, _ := vfs.Exists(r.fs, file); found && file != path.Clean(configFile) {
			from := config.Origin{Kind: config.FromFile, Place: file}
			r.Note(config.Note{Name: file, Origin: from, Outcome: config.Ignored, Detail: advice, Caution: caution})
		}
	}
	for _, dir := range mountedConfigDirs {
		note(dir+"/server.properties", "The node reads only "+configFile+"; merge the two files", true)
	}
	for _, f := range foreignFiles {
		note(f.name, f.advice, true)
	}
	mounted := mountPoints(r.fs)
	for _, file := range installedFiles {
		if mounted(file) || mounted(path.Dir(file)) {
			note(file, nameTheFile, true)
		}
	}
	scripts, _ := r.fs.ReadDir(initScriptsDir) // it rarely exists
	for _, script := range scripts {
		if path.Ext(script.Name) == ".sh" {
			note(path.Join(initScriptsDir, script.Name), "The node does not run init scripts; run it in the container's command", true)
		}
	}
	for _, dir := range append([]string{"/etc/kafka/docker", "/etc/confluent/docker"}, mountedConfigDirs...) {
		for _, name := range loggingFiles {
			note(path.Join(dir, name), "There is no log4j; use log.level and log.format", false)
		}
	}
}
