FROM debian:12
RUN apt-get update \
 && apt-get install -y --no-install-recommends mariadb-server \
 && rm -rf /var/lib/apt/lists/* /var/lib/mysql/* /etc/mysql/mariadb.conf.d/50-server.cnf \
 && install -d -o mysql -g mysql /run/mysqld
COPY --chmod=755 start /usr/local/bin/
USER mysql
ENTRYPOINT ["start"]
