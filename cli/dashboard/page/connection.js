// A WebSocket connection to swarmctl, which relays the page's calls to one manager (docs/protocols/dashboard.md).

const CLOSE_WRONG_KEY = 4001;
const CONNECTION_LOST = { code: 'SW_EUNAVAIL', message: 'The connection was lost before the answer arrived.' };

const toError = ({ code, message }) => Object.assign(new Error(message), { code });

export class Connection {
	#socket = new WebSocket(`ws://${location.host}/socket`);
	#calls = new Map();
	#lastId = 0;
	#isReady = false;
	#helloResolvers = Promise.withResolvers();

	/**
	 * Resolves to the server's first message, { manager, write }: the manager's name, and whether changes are
	 * allowed. If the connection fails, the promise rejects with the code WRONG_KEY or NO_SERVER.
	 */
	hello = this.#helloResolvers.promise;

	/**
	 * `key` is the access key. `attempt` is the number of earlier connection attempts; swarmctl uses it to pick the
	 * next manager.
	 */
	constructor(key, attempt) {
		this.#socket.onopen = () => this.#send({ key, attempt });
		this.#socket.onmessage = event => this.#receive(JSON.parse(event.data));
		this.#socket.onclose = event => this.close(event.code === CLOSE_WRONG_KEY ? 'WRONG_KEY' : 'NO_SERVER');
	}

	close(code = 'NO_SERVER') {
		this.#isReady = false;
		this.#socket.close();
		this.#helloResolvers.reject(toError({ ...CONNECTION_LOST, code }));
		this.#calls.forEach(call => call.onEnd(CONNECTION_LOST));
	}

	/**
	 * Starts a call, and passes each reply to `onMessage`. The promise settles when the call ends. If `signal`
	 * cancels the call, the promise never settles, since nobody is waiting for it.
	 */
	stream(method, message, onMessage, signal) {
		const id = ++this.#lastId, { promise, resolve, reject } = Promise.withResolvers();
		const cancel = () => {
			this.#calls.delete(id);
			this.#send({ id, cancel: true });
		};
		const onEnd = status => {
			this.#calls.delete(id);
			signal?.removeEventListener('abort', cancel);
			status.code ? reject(toError(status)) : resolve();
		};

		if (signal?.aborted)
			return promise;
		if (!this.#isReady)
			return Promise.reject(toError({ ...CONNECTION_LOST, message: 'The page is not connected.' }));
		signal?.addEventListener('abort', cancel);
		this.#calls.set(id, { onMessage, onEnd });
		this.#send({ id, call: method, message });
		return promise;
	}

	#send(frame) {
		this.#socket.send(JSON.stringify(frame));
	}

	#receive({ id, hello, message, end }) {
		if (hello) {
			this.#isReady = true;
			this.#helloResolvers.resolve(hello);
		} else if (end) {
			this.#calls.get(id)?.onEnd(end);
		} else {
			this.#calls.get(id)?.onMessage(message);
		}
	}
}
