// Usage: npm.js dockerode|testcontainers
// Tests the Docker API at $DOCKER_HOST with the named npm package. npm.sh runs this script.
const assert = require("assert");
const { once } = require("events");
const { PassThrough } = require("stream");

/** Reads the whole stream, and returns [stdout, stderr]. */
async function readOutputs(docker, stream) {
	const out = new PassThrough(), err = new PassThrough();
	docker.modem.demuxStream(stream, out, err);
	await once(stream, "end");
	return [String(out.read()), String(err.read())];
}

async function dockerode() {
	const docker = new (require("dockerode"))();
	const pullStream = await docker.pull("busybox");
	const progress = await new Promise((resolve, reject) =>
		docker.modem.followProgress(pullStream, (err, messages) => (err ? reject(err) : resolve(messages))));
	assert.match(progress.at(-1).status, /Downloaded/);

	const events = await docker.getEvents({ filters: { event: ["start"] } });
	const container = await docker.createContainer({ Image: "busybox", Cmd: ["cat"], OpenStdin: true, StdinOnce: true });
	const containerStream = await container.attach({ stream: true, hijack: true, stdin: true, stdout: true });
	await container.start();
	assert.equal(JSON.parse(await once(events, "data")).Actor.ID, container.id);
	events.destroy();

	const exec = await container.exec({ Cmd: ["sh", "-c", "cat; echo err >&2; exit 5"],
		AttachStdin: true, AttachStdout: true, AttachStderr: true });
	const execStream = await exec.start({ hijack: true, stdin: true });
	execStream.end("in");
	assert.deepEqual(await readOutputs(docker, execStream), ["in", "err\n"]);
	assert.equal((await exec.inspect()).ExitCode, 5);

	containerStream.end("last");
	assert.equal((await readOutputs(docker, containerStream))[0], "last");
	assert.equal((await container.wait()).StatusCode, 0);
	await container.remove();
}

async function testcontainers() {
	const { GenericContainer } = require("testcontainers");
	const container = await new GenericContainer("nginx")
		.withExposedPorts(80)
		.withCopyContentToContainer([{ content: "copied", target: "/usr/share/nginx/html/file" }])
		.start();
	const response = await fetch(`http://${container.getHost()}:${container.getMappedPort(80)}/file`);
	assert.equal(await response.text(), "copied");
	assert.equal((await container.exec(["echo", "hi"])).output, "hi\n");
	await container.stop();
}

({ dockerode, testcontainers })[process.argv[2]]().then(() => process.exit(0));
