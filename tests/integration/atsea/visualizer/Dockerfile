FROM busybox
RUN mkdir /www && echo visualizer >/www/index.html
EXPOSE 8080
# SIGKILL avoids waiting for the stack file's 90-second grace period. There is nothing to clean up.
STOPSIGNAL SIGKILL
CMD ["sh", "-c", "test -S /var/run/docker.sock && exec httpd -f -p 8080 -h /www"]
