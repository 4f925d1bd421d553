# The image of scope. It contains only the program. `make image` builds it.
FROM scratch
COPY scope /usr/bin/scope
EXPOSE 4030 4040
ENTRYPOINT ["/usr/bin/scope"]
CMD ["launch"]
