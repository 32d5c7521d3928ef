-- Asks a route's authenticator whether a request may pass. The question goes through the frontend "login", so what is
-- read here has been parsed and rewritten by HAProxy. docs/protocols/http.md has the rules.

local login = {}

local TIME_MAX_S = 10
local ANSWER_MAX = 60000 -- an answer must fit into one of HAProxy's buffers

local function set_of(names)
	local set = {}

	for name in names:gmatch("%S+") do set[name] = true end
	return set
end

local HOP_BY_HOP = set_of([[connection keep-alive proxy-connection proxy-authenticate proxy-authorization te trailer
	transfer-encoding upgrade content-length expect]])
local OWN_FORWARDED = set_of("x-forwarded-for x-forwarded-proto x-forwarded-host x-real-ip")
-- An authenticator might believe these instead of ours.
local CLAIMS = set_of("x-original-url x-original-uri x-original-method")

-- Servers in the tradition of CGI read "X_User" and "X.User" as "X-User".
function login.canonical(name)
	return (name:lower():gsub("%W", "-"))
end

local function is_forged(name, reserved)
	local canonical = login.canonical(name)
	local looks_like_ours = canonical:find("^x%-forwarded%-") or canonical == "x-real-ip"

	return (reserved[canonical] or looks_like_ours) and not OWN_FORWARDED[name]
end

-- Removes what a visitor has sent under a name that the application trusts, and returns the other headers.
function login.remove_forged_headers(txn, reserved)
	local headers = txn.http:req_get_headers()

	for name in pairs(headers) do
		if is_forged(name, reserved) then
			txn.http:req_del_header(name)
			headers[name] = nil
		end
	end
	-- A proxy in the container would drop each header that "Connection" lists, and so the authenticator's.
	if headers.connection then
		txn.http:req_del_header("connection")
		if headers.upgrade then txn.http:req_set_header("connection", "upgrade") end
	end
	return headers
end

-- The authenticator must judge the host that we have routed by, so it gets our reading of it. Returns nil for a header
-- such as "a.example:x@b.example".
local function host_with_port(txn)
	local port = txn.sf:req_fhdr("host"):match("^[^:]*(.*)$")

	if port == "" or port:find("^:%d+$") then return txn:get_var("req.host") .. port end
end

local function is_passed_on(name, options)
	local is_ours = name == "host" or name:find("^x%-swarm%-") or name:find("^x%-forwarded%-")

	if is_ours or HOP_BY_HOP[name] or CLAIMS[login.canonical(name)] then return false end
	return next(options.shown) == nil or options.shown[name] ~= nil
end

local function new_question(txn, options, headers, host)
	local lines = {
		"GET " .. options.login.target .. " HTTP/1.1",
		"host: " .. options.login.host,
		"x-swarm-port: " .. options.login.port,
		"connection: close",
		"x-forwarded-method: " .. txn.f:method(),
		"x-forwarded-proto: " .. txn:get_var("txn.scheme"),
		"x-forwarded-host: " .. host,
		"x-forwarded-uri: " .. txn.f:pathq(),
		"x-forwarded-for: " .. txn:get_var("txn.client"),
	}

	for name, values in pairs(headers) do
		if is_passed_on(name, options) then
			for i = 0, #values do lines[#lines + 1] = name .. ": " .. values[i] end
		end
	end
	return table.concat(lines, "\r\n") .. "\r\n\r\n"
end

local function now_s()
	local now = core.now()

	return now.sec + now.usec / 1e6
end

-- Returns a function like socket:receive, whose calls share one deadline.
local function new_reader(socket)
	local deadline = now_s() + TIME_MAX_S

	return function(pattern)
		local remaining = deadline - now_s()

		if remaining < 0.01 then return nil end
		socket:settimeout(remaining)
		return socket:receive(pattern)
	end
end

-- Returns the status and the headers, each with a list of values, or nil.
local function read_head(read)
	local status = tonumber((read("*l") or ""):match("^HTTP/1%.%d (%d%d%d)"))
	local answer = { status = status, headers = {}, size = 0 }

	while status do
		local line = read("*l")

		if line == "" then return answer end
		local name, value = (line or ""):match("^([^:]+): *(.*)$")

		if not name then return nil end
		name = name:lower()
		answer.headers[name] = answer.headers[name] or {}
		table.insert(answer.headers[name], value)
		answer.size = answer.size + #line + 16 -- with its place in the buffer's index
	end
end

-- These two return "" for a body that is too large, which must not be read, and nil for one that breaks off.
local function read_chunks(read, room)
	local chunks = {}

	while true do
		local size = tonumber((read("*l") or ""):match("^%x+") or "", 16)

		if not size then return nil end
		if size == 0 then return table.concat(chunks) end
		if size < 0 or size > room then return "" end
		local chunk = read(size)

		if not chunk or #chunk < size or not read("*l") then return nil end
		chunks[#chunks + 1], room = chunk, room - size
	end
end

local function read_body(read, answer)
	local room = ANSWER_MAX - answer.size
	local length = answer.headers["content-length"] and tonumber(answer.headers["content-length"][1])

	if answer.status == 204 or answer.status == 304 then return "" end
	if answer.headers["transfer-encoding"] then return read_chunks(read, room) end
	if length and (length == 0 or length > room) then return "" end
	-- Without a length, the body ends with the connection, and the read then gives what has come.
	local body = read(length or math.max(room, 1))

	if length then return body and #body == length and body or nil end
	return body and #body < room and body or ""
end

-- Returns the whole answer, or nil and the status for the visitor.
local function ask(socket, question)
	local read = new_reader(socket)
	local answer

	socket:settimeout(TIME_MAX_S)
	if not (socket:connect("unix@/login.sock") and socket:send(question)) then return nil, 503 end
	repeat answer = read_head(read) until not answer or answer.status >= 200
	if not answer then return nil, 503 end
	if answer.headers["x-swarm-own"] then return nil, answer.status == 502 and 502 or 503 end
	answer.body = answer.size <= ANSWER_MAX and read_body(read, answer)
	if not answer.body then return nil, 502 end
	return answer
end

local function copy_headers(txn, answer, names)
	for name in pairs(names) do
		txn.http:req_del_header(name) -- such as X-Forwarded-For, which the proxy has set
		for _, value in ipairs(answer.headers[name] or {}) do
			txn.http:req_add_header(name, value)
			-- HAProxy skips a header for which it has no room, and the application would miss it.
			if txn.f:req_fhdr_cnt(name) == 0 then return false end
		end
	end
	return true
end

-- Does not return.
local function reply_with(txn, answer)
	for name in pairs(HOP_BY_HOP) do answer.headers[name] = nil end
	if answer.body == "" then answer.headers["content-encoding"] = nil end
	txn:done(txn:reply({ status = answer.status, headers = answer.headers, body = answer.body }))
end

-- Returns 200 if the request may pass, or the status to fail with. If the authenticator has refused, it answers the
-- visitor and ends the script. `headers` comes from remove_forged_headers.
function login.check(txn, options, headers)
	local host = host_with_port(txn)

	if not host then return 400 end
	txn:set_var("txn.cause", options.login.service)
	if options.login.port == "0" then return 503 end
	local socket = core.tcp()
	local answer, status = ask(socket, new_question(txn, options, headers, host))

	socket:close()
	if not answer then return status end
	if answer.status >= 300 then return reply_with(txn, answer) end
	if not copy_headers(txn, answer, options.copied) then return 502 end
	txn:unset_var("txn.cause")
	return 200
end

return login
