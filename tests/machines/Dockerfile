# The image for both services in stack.yml. The "store" service serves the page in /www. The "web" service runs the
# script in /proxy, which fetches that page and relays it.
FROM scratch
COPY busybox /busybox
COPY <<END /www/index.html
hello
END
COPY --chmod=755 <<'END' /proxy/cgi-bin/index.cgi
#!/busybox sh
printf 'Content-Type: text/plain\r\n\r\n'
exec /busybox wget -qO- http://store/ 2>&1
END
