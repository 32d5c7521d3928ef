# A sample multi-stage build, modeled on Docker's AtSea shop. bases.sh prepares the base images: "node" (Node.js),
# "cc" (a C compiler) and "small" (a minimal root file system).
FROM node:latest AS storefront
WORKDIR /usr/src/atsea/app/react-app
COPY react-app .
RUN npm install --no-audit --no-fund
RUN npm run build

FROM cc:latest AS appserver
WORKDIR /usr/src/atsea
COPY Makefile .
RUN make --version
COPY . .
RUN make

FROM small
RUN echo gordon:x:1000:1000::/home/gordon:/bin/sh >> /etc/passwd && mkdir -p /home/gordon && chown 1000:1000 /home/gordon
WORKDIR /static
COPY --from=storefront /usr/src/atsea/app/react-app/build/ .
WORKDIR /app
COPY --from=appserver /usr/src/atsea/server .
USER gordon
ENTRYPOINT ["/app/server"]
CMD ["postgres"]
