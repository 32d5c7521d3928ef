# A stand-in for AtSea's visualizer. It serves one page, and starts only if the Docker socket is mounted.
FROM busybox
RUN mkdir /www && echo visualizer >/www/index.html
EXPOSE 8080
# The server has nothing to clean up, so we use SIGKILL to skip the 90-second grace period in the stack file.
STOPSIGNAL SIGKILL
CMD ["sh", "-c", "test -S /var/run/docker.sock && exec httpd -f -p 8080 -h /www"]
